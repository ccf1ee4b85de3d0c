require "sidekiq/cli" if ENV["ROLE"] == "worker"
require "sidekiq"

$stdout.sync = true
Sidekiq.logger.level = Logger::WARN
Sidekiq.options[:poll_interval_average] = 1
Redis.silence_deprecations = true

# SETTINGS

class Job
  include Sidekiq::Worker
  sidekiq_retry_in { 1 }

  def perform(id)
    if id.start_with?("retried") && !Dir.exist?(id)
      Dir.mkdir(id)
      raise RuntimeError, "first attempt", []
    end
    $stdout.write("ran #{id}\n")
  end
end

if ENV["ROLE"] == "worker"
  File.write("empty.rb", "") # the command insists on loading an application
  Sidekiq::CLI.instance.parse(%w[--require ./empty.rb --environment production])
  Sidekiq::CLI.instance.run
else
  $stdin.each_line(chomp: true) do |id|
    id.start_with?("delayed") ? Job.perform_in(2, id) : Job.perform_async(id)
    puts "queued #{id}"
  rescue => error
    puts error.inspect, "failed #{id}"
  end
end
