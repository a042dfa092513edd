/** Measures restart time and memory of a killed server with many keys. */
import { cpuMs, type Cluster } from '../cluster.ts'
import { keyOf, load, memoryMib, VALUE, type Bench, type Row } from './row.ts'

const KEYS = 1_000_000
const KEYS_PER_COUNT = 50_000

export const restart: Row = {
  name: 'restart',
  about: 'one server with 1,000,000 keys of 100 bytes, SIGKILL, and started again',
  limitSeconds: 600,
  hasPeer: true,
  async measure({ start, connect, isSmoke }) {
    const keys = isSmoke ? KEYS / 20 : KEYS
    const one = await start(1)
    const client = connect(one)
    const loading = performance.now()
    await load(client, keys)
    const loadedMs = performance.now() - loading
    client.close()
    const { servingMs, spentMs, peakMib } = await restartOnce(one, connect, keys)
    return [
      { what: 'all keys loaded, s', value: loadedMs / 1_000, digits: 1 },
      { what: 'restart until it answers, s', value: servingMs / 1_000, digits: 2, below: 10 },
      // An upper bound on the restart time on an otherwise idle machine.
      { what: 'CPU time that this took it, s', value: spentMs / 1_000, digits: 2 },
      {
        what: 'peak memory since, all keys counted once, MiB',
        value: peakMib,
        below: 1_024,
      },
    ]
  },
}

type Restart = { readonly servingMs: number; readonly spentMs: number; readonly peakMib: number }

/** Kills and restarts a single server, and checks that it still has all `keys` that `load` wrote. */
export async function restartOnce(one: Cluster, connect: Bench['connect'], keys: number): Promise<Restart> {
  await one.kill(0)
  const began = performance.now()
  await one.start(0)
  const again = connect(one)
  const last = await again.range({ key: keyOf(keys - 1) }, { timeoutMs: 60_000 })
  const servingMs = performance.now() - began
  const spentMs = cpuMs(one)
  if (last.kvs[0]?.value.length !== VALUE.length) throw new Error('the last key is not there')
  let count = 0
  // Count in several ranges: on a busy machine, one large range could exceed the server's time limit.
  for (let from = 0; from < keys; from += KEYS_PER_COUNT)
    count += (await again.range({ key: keyOf(from), rangeEnd: keyOf(from + KEYS_PER_COUNT), countOnly: true })).count
  if (count !== keys) throw new Error(`${count} keys after the restart, ${keys} were written`)
  again.close()
  return { servingMs, spentMs, peakMib: memoryMib(one.pids[0] ?? 0, 'VmHWM') }
}
