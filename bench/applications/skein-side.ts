/** The application workloads on Skein. */
import { promisify } from 'node:util'
import session from 'express-session'
import type { Client } from '../../src/index.ts'
import * as thisBuild from '../../src/index.ts'
import type { Cluster } from '../cluster.ts'
import { LIMIT, LOCK_SECONDS, SESSION_SECONDS, type Side } from './side.ts'

export type Library = typeof thisBuild
/** `library` is the package whose client to use. */
type Options = { readonly batched?: boolean; readonly library?: Library }

export function skeinSide({ endpoints }: Cluster, { batched = false, library = thisBuild }: Options = {}): Side {
  const { codecs, sessionStore, Skein } = library
  const connect = (): Client => Skein.connect({ endpoints, timeoutMs: 60_000 })
  const client = connect()
  const queueOf = (one: Client, name: string) => one.queue(name, codecs.json<number>())
  const store = sessionStore(session.Store, client)
  const limiter = client.rateLimiter('requests', {
    limit: LIMIT.calls,
    windowMs: LIMIT.seconds * 1_000,
    kind: 'fixed',
  })
  const data = { cookie: { originalMaxAge: SESSION_SECONDS * 1_000 } }
  const readSession = promisify(store.get.bind(store))
  const writeSession = promisify(store.set.bind(store))
  const touchSession = promisify(store.touch.bind(store))
  const texts = client.with({ codec: codecs.text })
  const lock = async () => client.lock('lock', { ttlSeconds: LOCK_SECONDS })
  // An application keeps its queues, as the BullMQ side does.
  const producers = new Map<string, ReturnType<typeof queueOf>>()
  const producer = (name: string) => {
    const queue = producers.get(name) ?? queueOf(client, name)
    producers.set(name, queue)
    return queue
  }
  const push = async (queue: string, value: number) => producer(queue).push(value)
  return {
    push,
    async work(name, workers, onJob) {
      if (batched) await queueOf(client, name).configure({ batched })
      const clients = Array.from({ length: workers }, connect)
      await Promise.all(clients.map(async (one) => one.get('ready')))
      const all = clients.map((one) => queueOf(one, name).work(async ({ value }) => onJob(value)))
      return async () => {
        await Promise.all(all.map(async (worker) => worker.stop()))
        for (const one of clients) one.close()
      }
    },
    async request(queue, user, value) {
      await readSession(user)
      await limiter.take(user)
      await push(queue, value)
      await writeSession(user, data)
    },
    async shortRequest(queue, user, value) {
      const found = await readSession(user)
      await limiter.takeWith(user, [producer(queue).op.push(value)])
      await touchSession(user, found ?? data)
    },
    put: async () => client.put('put', 'value'),
    lockAndRelease: async () => (await lock()).release(),
    lockAndWrite: async () => (await lock()).releaseWith([texts.op.put('put', 'value')]),
    addToCounter: async () => client.counter('counter').add(),
    close: () => client.close(),
  }
}
