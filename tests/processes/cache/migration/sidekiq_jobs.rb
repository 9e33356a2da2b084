# A Sidekiq job that records its ID. As a program, it enqueues jobs until SIGTERM.
require "securerandom"
require "sidekiq"

def record(file, id) = File.write(file, "#{id}\n", mode: "a")

class RecordJob
  include Sidekiq::Worker

  def perform(id) = record("sidekiq.done", id)
end

# Records each attempt of a BRPOP, which redis-rb repeats by itself after a lost connection.
module RecordFetches
  def process(commands)
    return super unless commands[0][0] == :brpop

    super do
      record("sidekiq.fetches", "begin")
      yield.tap { |reply| record("sidekiq.fetches", reply.to_s[/live-\h+/] || "end") }
    end
  end
end
Redis::Client.prepend(RecordFetches)

if $PROGRAM_NAME == __FILE__
  %w[live held].cycle do |queue|
    sleep 0.02
    id = "#{queue}-#{SecureRandom.hex}"
    RecordJob.set(queue: queue).perform_async(id)
    record("sidekiq.acknowledged", id)
  rescue Redis::BaseError, SystemCallError => error # redis-rb does not wrap EALREADY
    warn error
  end
end
