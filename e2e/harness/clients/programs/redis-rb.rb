$stdout.sync = true
password = ENV.fetch("REDIS_PASSWORD")
SNIPPET
$stdin.each_line do |line|
  key, value = line.split
  begin
    on_master(redis) { redis.rpush(key, value) }
    puts "ok"
  rescue StandardError => e
    puts "error #{e.inspect}"
  end
end
