require "redis"

key, stop, scheme, *ports = ARGV
$stdout.sync = true
options = { url: "#{scheme}://127.0.0.1:#{ports[0]}/1" }
if ports.size > 1
  sentinels = ports.map { |port| { host: "127.0.0.1", port: port.to_i } }
  options = { url: "#{scheme}://snakes/1", ssl: scheme == "rediss", sentinels: sentinels }
end

workers = Array.new(3) do
  Thread.new do
    client = Redis.new(**options)
    until File.exist?(stop)
      begin
        4.times do
          client.incr(key)
          print "+\n"
        end
      rescue StandardError => e
        print "!#{e.class}: #{e.message}\n"
      end
      sleep rand(0.02..0.3)
    end
  end
end
workers.each(&:join)
