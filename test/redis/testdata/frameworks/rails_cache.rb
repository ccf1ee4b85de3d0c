require "active_support"
require "active_support/cache"

config = Struct.new(:cache_store).new
# SETTINGS

cache = ActiveSupport::Cache.lookup_store(*config.cache_store)
$stdout.sync = true
$stdin.each_line(chomp: true) do |line|
  cache.write("rails", line, expires_in: 60) # the store turns connection errors into cache misses
  puts cache.read("rails").to_s
end
