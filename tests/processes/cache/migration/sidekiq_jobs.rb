# A Sidekiq job that records its ID. As a program, it enqueues jobs until SIGTERM.
require "securerandom"
require "sidekiq"

def record(file, id) = File.write(file, "#{id}\n", mode: "a")

class RecordJob
  include Sidekiq::Worker

  def perform(id) = record("sidekiq.done", id)
end

if $PROGRAM_NAME == __FILE__
  %w[live held].cycle do |queue|
    sleep 0.02
    id = "#{queue}-#{SecureRandom.hex}"
    RecordJob.set(queue: queue).perform_async(id)
    record("sidekiq.acknowledged", id)
  rescue Redis::BaseError => error
    warn error
  end
end
