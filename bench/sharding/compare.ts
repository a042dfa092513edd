/** Runs one load on a sharded space and a Redis Cluster: throughput, the pause during resharding, and failover. */
import { othersShare, spentMs } from '../cpu-usage.ts'
import { inParallel, pause, quantile, untilSuccess } from '../operations/row.ts'
import { keyOf, type Share, type Side } from './side.ts'

const WRITES = 12_000
/** The number of keys loaded before resharding. */
const KEYS = 36_000
const MOVES = 5
const WIDTH = 48
/** Open-loop writes per second during resharding and failover. */
const RATE = 300
/** The limit on in-flight writes. Without it, an overloaded machine would never recover. */
const MOST_OPEN = 300
/** The load starts this long before resharding or a kill. */
const BEFORE_MS = 1_000
/** The load continues this long after resharding or a kill. */
const AFTER_MOVE_MS = 500
const AFTER_MS = 3_000

export async function compare(side: Side, isSmoke: boolean): Promise<void> {
  const share = othersShare()
  const print = (what: string, value: string): void => console.log(`${side.name}, ${what}: ${value}`)
  const factor = isSmoke ? 0.1 : 1
  console.log(`${side.name}: ${side.about}`)
  try {
    const keys = Array.from({ length: KEYS * factor }, (_, n) => keyOf('load', n))
    await side.load(keys)
    const write = async (count: number): Promise<void> =>
      inParallel(count, WIDTH, async (n) => side.put(keys[n] as string))
    const writes = WRITES * factor
    // Warms up the JIT.
    await write(writes)
    const spent = (): number => side.pids.reduce((sum, pid) => sum + spentMs(pid), 0)
    const [beganMs, before] = [performance.now(), spent()]
    await write(writes)
    print('writes a second', ((writes * 1_000) / (performance.now() - beganMs)).toFixed(0))
    print('CPU time of all servers a write, µs', (((spent() - before) * 1_000) / writes).toFixed(0))
    await measureMoves(side, keys, isSmoke ? 2 : MOVES, print)
    await measureLoss(side, print)
    print('other programs took', `${(share() * 100).toFixed(0)} %`)
  } finally {
    await side.stop()
  }
}

type Print = (what: string, value: string) => void

/** Half of the load goes to the keys that move. */
async function measureMoves(side: Side, keys: readonly string[], moves: number, print: Print): Promise<void> {
  const pauses: number[] = []
  const took: number[] = []
  const during: Written[] = []
  const after: Written[] = []
  for (let move = 0; move < moves; move++) {
    const share: Share = await side.nextShare()
    const moving = keys.filter((key) => share.has(key))
    const others = keys.filter((key) => !share.has(key))
    const loaded = await underLoad(
      side,
      (n) => {
        const from = n % 2 === 0 ? moving : others
        return from[(n * 7) % from.length] as string
      },
      async () => {
        const beganMs = performance.now()
        await share.move()
        took.push(performance.now() - beganMs)
      },
      AFTER_MOVE_MS,
    )
    const moved = loaded.filter(({ key }) => share.has(key))
    const longestMs = Math.max(...moved.map(({ tookMs }) => tookMs))
    pauses.push(longestMs)
    const [all, longest] = [took.at(-1), longestMs].map((ms) => ms?.toFixed(0))
    print(`${moving.length} keys are handed over`, `after ${all} ms, and the longest write of one took ${longest} ms`)
    during.push(...moved)
    const { spread } = share
    if (spread !== undefined)
      after.push(...(await underLoad(side, (n) => keys[(n * 7) % keys.length] as string, spread, 0)))
  }
  const sorted = pauses.toSorted((a, b) => a - b)
  print(
    'the longest writes, median and worst, ms',
    [quantile(sorted, 0.5), quantile(sorted, 1)].map((ms) => ms.toFixed(1)).join(', '),
  )
  print('all writes of such keys meanwhile', words(during))
  if (after.length > 0) print('all writes while the new replicas then move to other servers', words(after))
}

async function measureLoss(side: Side, print: Print): Promise<void> {
  let outageMs = 0
  const killed = await underLoad(
    side,
    (n) => keyOf('killed', n),
    async () => {
      const key = keyOf('killed', 0)
      await side.killLeaderOf(key)
      const diedMs = performance.now()
      await untilSuccess(async () => side.put(key))
      outageMs = performance.now() - diedMs
    },
    AFTER_MS,
  )
  print('a leader is killed, until its keys take writes again, ms', outageMs.toFixed(0))
  print('writes meanwhile', words(killed))
  const acknowledged = killed.filter(({ isAcknowledged }) => isAcknowledged)
  const found = await Promise.all(acknowledged.map(async ({ key }) => untilSuccess(async () => side.has(key))))
  print('acknowledged writes that were lost with it', String(found.filter((isThere) => !isThere).length))
}

type Written = { readonly key: string; readonly tookMs: number; readonly isAcknowledged: boolean }

async function underLoad(
  side: Side,
  keyFor: (n: number) => string,
  act: () => Promise<void>,
  afterMs: number,
): Promise<readonly Written[]> {
  const writes: Written[] = []
  const all: Promise<void>[] = []
  const put = async (key: string): Promise<void> => {
    const beganMs = performance.now()
    const isAcknowledged = await side.put(key).then(
      () => true,
      () => false,
    )
    writes.push({ key, tookMs: performance.now() - beganMs, isAcknowledged })
  }
  const beganMs = performance.now()
  const timer = setInterval(() => {
    const due = ((performance.now() - beganMs) * RATE) / 1_000
    while (all.length < due && all.length - writes.length < MOST_OPEN) all.push(put(keyFor(all.length)))
  }, 2)
  try {
    await pause(BEFORE_MS)
    await act()
    await pause(afterMs)
  } finally {
    clearInterval(timer)
  }
  await Promise.all(all)
  return writes
}

function words(writes: readonly Written[]): string {
  const times = writes.map(({ tookMs }) => tookMs).toSorted((a, b) => a - b)
  const [median, late, worst] = [0.5, 0.99, 1].map((part) => quantile(times, part).toFixed(1))
  const failed = writes.filter(({ isAcknowledged }) => !isAcknowledged).length
  return `median ${median} ms, p99 ${late} ms, maximum ${worst} ms, ${failed} of ${times.length} failed`
}
