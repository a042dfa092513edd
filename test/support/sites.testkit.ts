/** Sites of real CRDT replicas and real agents on one simulated clock, on which idle weeks are cheap. */
import { setImmediate } from 'node:timers/promises'
import { crc32 } from 'node:zlib'
import type { Exchange } from '../../src/client/index.ts'
import type { Files, SimCarrier, Weather } from '../../src/lab/scenarios/site-carrier.ts'
import { createCarrier, memoryTarget, mortal } from '../../src/lab/scenarios/site-carrier.ts'
import { createLinkCipher, newLinkKey } from '../../src/ops/node/sites/index.ts'
import { joinSpace, markSpace, openAgent, type Agent, type AgentContext } from '../../src/ops/sites/index.ts'
import { failure, SkeinError, type Failure } from '../../src/platform/base/index.ts'
import type { Clock } from '../../src/platform/world/index.ts'
import { decodeCrdtMessage, encodeCrdtMessage, type Dot } from '../../src/protocol/wire/index.ts'
import { createMachines, type Machine, type Machines } from '../../src/replication/crdt/machine.testkit.ts'
import { drawsOf } from '../../src/replication/crdt/random.testkit.ts'

export const MINUTE_MS = 60_000
export const DAY_MS: number = 1_440 * MINUTE_MS

/** One end of a link. */
export type End = {
  readonly site: number
  readonly carrier: SimCarrier
  readonly context: Pick<AgentContext, 'carrier' | 'cipher' | 'incoming' | 'outgoing' | 'isQueue'>
  files: Files
  agent: Agent | undefined
  /** The agent's process. It crashes after this many more steps of file operations. */
  process: { steps: number; readonly streams: Set<Exchange> }
  readonly log: string[]
}

export type SitesOptions = {
  readonly seed: number
  /** The sites form a chain. */
  readonly sites: number
  readonly replicas: number
  readonly keepEntries: number
  readonly weather: Weather
  readonly isQueue: boolean
  readonly everyMs: number
  readonly tuning: NonNullable<AgentContext['tuning']>
  readonly onEntry?: Parameters<typeof createMachines>[3]
}

export interface Sites {
  readonly machines: Machines
  readonly random: () => number
  readonly ends: readonly End[]
  machinesOf(site: number): readonly Machine[]
  readonly run: (forMs: number) => Promise<void>
  /** Kills the agent, if it runs. */
  stop(end: End): void
  start(end: End): void
  /** Runs `skein site join` for a site. */
  join(site: number): Promise<void>
}

export async function linkedSites(options: SitesOptions): Promise<Sites> {
  const { seed, replicas, keepEntries, weather, isQueue, everyMs, tuning, onEntry = () => undefined } = options
  const random = drawsOf(seed)
  const machines = createMachines(options.sites * replicas, keepEntries, random, onEntry)
  const siteOf = (place: number): number => Math.floor(place / replicas)
  for (const a of machines.all.keys())
    for (const b of machines.all.keys()) if (siteOf(a) !== siteOf(b)) machines.cut(a, b)
  const machinesOf = (site: number): readonly Machine[] => machines.all.filter((_, place) => siteOf(place) === site)
  /** Whether a callback of an agent has run, whose promises must settle before the clock advances. */
  let isAwake = true
  const clockOf = (isAlive: () => boolean): Clock => {
    const clock = machines.clock(isAlive)
    const setTimer: Clock['setTimer'] = (ms, callback) =>
      clock.setTimer(ms, () => {
        isAwake = true
        callback()
      })
    return { ...clock, setTimer }
  }
  const bugs: unknown[] = []
  const run = async (forMs: number): Promise<void> => {
    const endMs = machines.nowMs + forMs
    isAwake = true
    do {
      if (isAwake) await setImmediate()
      isAwake = false
      if (bugs.length > 0) throw bugs[0]
    } while (machines.step(endMs))
  }
  const clock = clockOf(() => true)
  const exchangeAt = (site: number, own = clock): Exchange =>
    exchangeWith(machinesOf(site)[Math.floor(random() * replicas)] as Machine, own)
  const settled = async <T>(promise: Promise<T>): Promise<T> => {
    promise.catch(() => undefined)
    await run(2_000)
    return promise
  }
  await run(10)
  const marker = await settled(markSpace(machines, exchangeAt(0)))

  const sites: Sites = {
    machines,
    random,
    ends: Array.from({ length: options.sites - 1 }, (_, site) =>
      endsOf(site, marker, createCarrier(clock, random, weather, isQueue), isQueue),
    ).flat(),
    machinesOf,
    run,
    stop(end) {
      end.agent = undefined
      end.process.steps = 0
      for (const stream of end.process.streams) stream.close()
    },
    start(end) {
      sites.stop(end)
      const process = { steps: Infinity, streams: new Set<Exchange>() }
      end.process = process
      const isAlive = (): boolean => --process.steps > 0
      const own = clockOf(() => process.steps > 0)
      const context: AgentContext = {
        ...end.context,
        world: { clock: own, random: machines.random, checksum: crc32 },
        store: mortal(memoryTarget(end.files), isAlive),
        carrier: mortal(end.context.carrier, isAlive),
        marker,
        async exchange() {
          const stream = exchangeAt(end.site, own)
          process.streams.add(stream)
          return stream
        },
        spaceBytes: async () => 0,
        everyMs,
        log: (line) => void end.log.push(line),
        tuning,
      }
      openAgent(context)
        .then((agent) => (end.agent = agent).run(async () => undefined))
        .catch((error: unknown) => bugs.push(error))
    },
    join: (site) => settled(joinSpace(exchangeAt(site), marker)),
  }
  for (let site = 1; site < options.sites; site++) await sites.join(site)
  for (const end of sites.ends) sites.start(end)
  return sites
}

function endsOf(first: number, marker: Dot, carrier: SimCarrier, isQueue: boolean): readonly End[] {
  const key = newLinkKey('crew', ['a', 'b'], marker)
  return ([0, 1] as const).map((side) => {
    const [self, peer] = side === 0 ? ['a', 'b'] : ['b', 'a']
    const cipher = createLinkCipher({ ...key, self })
    const context = { carrier: carrier.ends[side], cipher, outgoing: self, incoming: peer, isQueue }
    const process = { steps: 0, streams: new Set<Exchange>() }
    return { site: first + side, carrier, context, files: new Map(), agent: undefined, process, log: [] }
  })
}

const LOST = failure('connection-lost', 'the stream broke')

/** An exchange stream without gRPC, with a latency of one millisecond. */
function exchangeWith(machine: Machine, clock: Clock): Exchange {
  const { life, copy } = machine
  const received: Uint8Array[] = []
  let ended: Failure | undefined
  let wake = (): void => undefined
  const later = (act: () => void): void =>
    void clock.setTimer(1, () => {
      if (machine.life === life) act()
      else ended ??= LOST
      wake()
    })
  const peer = copy?.attach({
    send: (message) => later(() => void received.push(encodeCrdtMessage(message))),
    end: (why) => later(() => (ended ??= why)),
  })
  if (peer?.ok !== true) throw new SkeinError(LOST)
  return {
    markers: [],
    send(bytes) {
      const message = decodeCrdtMessage(bytes)
      later(() => (message.ok ? peer.value.onMessage(message.value) : (ended ??= message.error)))
    },
    async next(timeoutMs) {
      const timer = clock.setTimer(timeoutMs, () => later(() => (ended ??= LOST)))
      const isReady = (): boolean => received.length > 0 || ended !== undefined
      while (!isReady()) await new Promise<void>((resolve) => (wake = resolve))
      timer.cancel()
      return received.shift() ?? Promise.reject(new SkeinError(ended ?? LOST))
    },
    close() {
      if (machine.life === life) peer.value.close()
    },
  }
}
