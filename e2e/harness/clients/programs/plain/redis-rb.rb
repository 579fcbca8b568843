require "redis"

hosts = ENV.fetch("REDIS_HOSTS").split(",")
connect = -> { Redis.new(host: hosts.first, port: ENV.fetch("REDIS_PORT").to_i, password: password, reconnect_attempts: 0) }
redis = connect.call

# on_master tries once. After a broken connection the next call goes to the next proxy.
define_method(:on_master) do |_, &work|
  work.call
rescue Redis::BaseConnectionError
  hosts.rotate!
  redis = connect.call
  raise
end
