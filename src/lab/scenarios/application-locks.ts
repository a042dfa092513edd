/**
 * Lock check under a rolling restart. Clients hold a lock only briefly, so none may wait long (`lock-wait`), and mutual
 * exclusion must hold (`lock-shared`).
 */
import { SkeinError } from '../../platform/base/index.ts'
import { connectClient } from '../../client/index.ts'
import type { SimServer } from '../cluster.ts'
import type { Stage } from '../run-case.ts'
import { drawsOf } from '../sim/keyed-random.ts'

const LOCKS = 2
const TTL_SECONDS = 20
/** Maximum lock hold time. Short, so that a release often races with the other client starting to wait. */
const MAX_HOLD_MS = 3
/**
 * Time limit to acquire a lock: longer than two elections plus every other client's hold time, and shorter than the
 * lease TTL.
 */
const WAIT_MS = 8_000
/** Delay in the rolling restart between starting one server and stopping the next. */
const BETWEEN_MS = 400
const POLL_MS = 20

export async function checkLocks(
  { seed, simulation, cluster }: Stage,
  servers: readonly SimServer[],
): Promise<string[]> {
  const { endpoints } = cluster
  const problems: string[] = []
  const holders = new Map<string, string>()
  const until = { isOver: false }
  const contend = async (name: string, key: string): Promise<void> => {
    const draws = drawsOf(seed, 'application', name)
    const client = connectClient(simulation.process(name).world, { endpoints })
    for (let turn = 0; !until.isOver && problems.length === 0; turn++) {
      try {
        const lock = await client.lock(key, { ttlSeconds: TTL_SECONDS, timeoutMs: WAIT_MS })
        const other = holders.get(key)
        if (other !== undefined) problems.push(`lock-shared: ${other} and ${name} both hold ${key}`)
        holders.set(key, name)
        await simulation.sleep(draws.fraction(turn) * MAX_HOLD_MS)
        holders.delete(key)
        await lock.release()
      } catch (error) {
        if (!(error instanceof SkeinError)) throw error
        problems.push(`lock-wait: ${name} does not acquire ${key}, which is only held briefly: ${error.message}`)
      }
    }
    client.close()
  }
  // Only two clients per lock: in a longer wait queue, a waiter's predecessor would not yet hold the lock.
  const contending = Array.from({ length: 2 * LOCKS }, async (_, i) => contend(`holder${i}`, `turns-${i % LOCKS}`))
  for (const server of servers) {
    await simulation.sleep(BETWEEN_MS)
    server.stop()
    while (server.up) await simulation.sleep(POLL_MS)
    server.start()
    while (server.running === undefined) await simulation.sleep(POLL_MS)
  }
  await simulation.sleep(BETWEEN_MS)
  until.isOver = true
  await Promise.all(contending)
  return problems
}
