# frozen_string_literal: true

# Usage: ruby sidekiq_app.rb producer|worker. The protocol is described in ../doc.go.
require 'fileutils'
require 'openssl'
require 'sidekiq'
require 'sidekiq/cli' if ARGV == ['worker']

options = { url: "redis://#{ENV.fetch('REDIS_HOST')}:#{ENV.fetch('REDIS_PORT')}" }
options[:password] = ENV.fetch('REDIS_PASSWORD')
options[:username] = ENV.fetch('REDIS_USER') unless ENV.fetch('REDIS_USER').empty?
unless (tls = ENV.fetch('REDIS_TLS')).empty?
  options[:url] = options[:url].sub('redis:', 'rediss:')
  options[:ssl_params] = {
    ca_file: "#{tls}/ca.pem",
    cert: OpenSSL::X509::Certificate.new(File.read("#{tls}/cert.pem")),
    key: OpenSSL::PKey.read(File.read("#{tls}/key.pem"))
  }
end
Sidekiq.redis = options
Redis.silence_deprecations = true

# Records that it ran.
class Job
  include Sidekiq::Worker
  sidekiq_options queue: ENV.fetch('QUEUE')

  def perform(name)
    File.write('jobs', "#{name}\n", mode: 'a')
    while File.exist?('hold')
      FileUtils.touch('held')
      sleep 0.02
    end
  end
end

if ARGV == ['worker']
  Sidekiq.logger.level = :warn
  Sidekiq::CLI.instance.parse(['--require', File::NULL, '--concurrency', '1', '--queue', ENV.fetch('QUEUE')])
  Sidekiq::CLI.instance.run(boot_app: false)
else
  $stdout.sync = true
  $stdin.each_line do |line|
    Job.perform_async("#{line.chomp}.0")
    puts 'ok'
  rescue StandardError => e
    puts e.inspect
  end
end
