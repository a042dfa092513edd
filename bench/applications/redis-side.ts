/**
 * The application workloads on Redis: BullMQ for queues, `rate-limiter-flexible` for limits, plain commands otherwise.
 */
import { Queue, Worker } from 'bullmq'
import { Redis } from 'ioredis'
import { RateLimiterRedis } from 'rate-limiter-flexible'
import { LIMIT, LOCK_SECONDS, SESSION_SECONDS, type Side } from './side.ts'

/** Only the holder of a lock may release it. */
const RELEASE = `if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) end return 0`
const WRITE_AND_RELEASE = `if redis.call('get', KEYS[1]) == ARGV[1] then redis.call('set', KEYS[2], ARGV[2]) return redis.call('del', KEYS[1]) end return 0`

export function redisSide(port: number): Side {
  // Skein's client also merges concurrent calls.
  const redis = new Redis(port, '127.0.0.1', { enableAutoPipelining: true })
  const connection = { host: '127.0.0.1', port, maxRetriesPerRequest: null }
  const queues = new Map<string, Queue>()
  const limiter = new RateLimiterRedis({ storeClient: redis, points: LIMIT.calls, duration: LIMIT.seconds })
  const data = JSON.stringify({ cookie: { originalMaxAge: SESSION_SECONDS * 1_000 } })
  const push = async (name: string, value: number): Promise<unknown> => {
    const queue = queues.get(name) ?? new Queue(name, { connection })
    queues.set(name, queue)
    // Skein does not keep finished jobs either.
    return queue.add('job', value, { removeOnComplete: true })
  }
  const lock = async (): Promise<string> => {
    const token = crypto.randomUUID()
    await redis.set('lock', token, 'PX', LOCK_SECONDS * 1_000, 'NX')
    return token
  }
  return {
    push,
    async work(name, workers, onJob) {
      const all = Array.from(
        { length: workers },
        () => new Worker<number>(name, async (job) => onJob(job.data), { connection }),
      )
      await Promise.all(all.map(async (worker) => worker.waitUntilReady()))
      return async () => void (await Promise.all(all.map(async (worker) => worker.close())))
    },
    async request(queue, user, value) {
      await redis.get(`session/${user}`)
      await limiter.consume(user)
      await push(queue, value)
      await redis.set(`session/${user}`, data, 'EX', SESSION_SECONDS)
    },
    async shortRequest(queue, user, value) {
      await redis.getex(`session/${user}`, 'EX', SESSION_SECONDS)
      await limiter.consume(user)
      await push(queue, value)
    },
    put: async () => redis.set('put', 'value'),
    lockAndRelease: async () => redis.eval(RELEASE, 1, 'lock', await lock()),
    lockAndWrite: async () => redis.eval(WRITE_AND_RELEASE, 2, 'lock', 'put', await lock(), 'value'),
    addToCounter: async () => redis.incr('counter'),
    close() {
      redis.disconnect()
      for (const queue of queues.values()) void queue.close()
    },
  }
}
