/**
 * Generates a chaos run's fault plan from the seed and the cluster's shape. Each seed omits some kinds, and all faults
 * are healed before the run ends.
 */
import { drawsOf } from '../index.ts'
import type { Direction } from './proxy.ts'

/**
 * The cluster's shape. `singleLinks` is true if a fault can hit the link between just two members; otherwise it hits
 * all of a server's inbound peer traffic.
 */
export type Shape = {
  readonly servers: readonly string[]
  readonly singleLinks: boolean
  readonly clients: number
  /** Whether the network can lose single packets, which a proxy cannot. */
  readonly losesPackets?: boolean
}

export type RealLinkEffect =
  | { readonly type: 'cut' }
  | { readonly type: 'one-way'; readonly direction: Direction }
  | { readonly type: 'delay'; readonly ms: number }
  | { readonly type: 'throttle'; readonly bytesPerSecond: number }
  | { readonly type: 'reset' }
  | { readonly type: 'loss'; readonly percent: number }

export type RealFault =
  | { readonly type: 'kill' | 'pause'; readonly servers: readonly number[] }
  /** Breaks the link between two members. */
  | { readonly type: 'link'; readonly from: number; readonly to: number; readonly effect: RealLinkEffect }
  /** Breaks the links between one member and all others. */
  | { readonly type: 'member'; readonly server: number; readonly effect: RealLinkEffect }
  /** Breaks the connections between one member and all clients. */
  | { readonly type: 'clients'; readonly server: number; readonly effect: RealLinkEffect }
  /** Pauses one client. */
  | { readonly type: 'client-pause'; readonly client: number }

export type ServerFault = Exclude<RealFault, { readonly type: 'client-pause' }>
export type NetworkFault = Extract<RealFault, { readonly effect: RealLinkEffect }>

export type PlannedFault = { readonly atMs: number; readonly forMs: number; readonly fault: RealFault }

const KINDS = ['kill', 'pause', 'link', 'member', 'clients', 'client-pause'] as const
/** The fault-free tail of a run, as a fraction of its length, capped at `MAX_CALM_END_MS`. */
const CALM_END = 0.2
const MAX_CALM_END_MS = 8_000
const MAX_FAULT_MS = 5_000
const MAX_GAP_MS = 2_500

export function drawPlan(seed: number, shape: Shape, durationMs: number): readonly PlannedFault[] {
  const on = drawsOf(seed, 'chaos', 'kinds')
  const members = shape.servers.length
  const possible = KINDS.filter(
    (kind) => (members > 1 || (kind !== 'link' && kind !== 'member')) && (shape.singleLinks || kind !== 'link'),
  )
  const drawn = possible.filter((_, i) => on.fraction(i) < 0.75)
  const kinds = drawn.length < 2 ? possible : drawn
  const endMs = durationMs - Math.min(MAX_CALM_END_MS, durationMs * CALM_END)
  // Scale down fault durations and the gaps between faults for runs shorter than 30 s.
  const scale = Math.min(1, durationMs / 30_000)
  const draws = drawsOf(seed, 'chaos', 'plan')
  const planned: PlannedFault[] = []
  for (let i = 0, atMs = 300; ; i++) {
    const draw = (place: number, below: number): number => draws.integer(i * 16 + place, below)
    atMs += Math.round(200 + scale * draw(0, MAX_GAP_MS))
    const forMs = Math.round(200 + scale * draw(1, MAX_FAULT_MS))
    if (atMs + forMs > endMs) return planned
    const kind = kinds[draw(2, kinds.length)] as (typeof KINDS)[number]
    planned.push({ atMs, forMs, fault: faultOf(kind, shape, draw) })
    // Start the next fault after this one ends two times in three; otherwise the two may overlap.
    if (draw(3, 3) > 0) atMs += forMs
  }
}

/** Draws the fault with this index for a run that has its own schedule. It never kills the server `spared`. */
export function drawFault(seed: number, index: number, shape: Shape, spared: number): ServerFault {
  const draws = drawsOf(seed, 'chaos', 'single faults')
  const draw = (place: number, below: number): number => draws.integer(index * 16 + place, below)
  const kinds = ['kill', 'kill', 'pause', 'link', 'member', 'member', 'clients'] as const
  const fault = faultOf(kinds[draw(2, kinds.length)] as (typeof kinds)[number], shape, draw) as ServerFault
  if (fault.type !== 'kill') return fault
  const others = fault.servers.filter((server) => server !== spared)
  return others.length > 0 ? { type: 'kill', servers: others } : { type: 'pause', servers: [spared] }
}

function faultOf(
  kind: (typeof KINDS)[number],
  shape: Shape,
  draw: (place: number, below: number) => number,
): RealFault {
  const members = shape.servers.length
  const server = draw(4, members)
  const isLoss = shape.losesPackets === true && draw(13, 5) === 0
  const effect: RealLinkEffect = isLoss ? { type: 'loss', percent: 5 + draw(14, 46) } : effectOf(draw)
  switch (kind) {
    case 'kill':
    case 'pause': {
      // Usually kill or pause a minority of the servers, and one time in eight all of them.
      const count = draw(5, 8) === 0 ? members : 1 + draw(6, Math.max(1, (members - 1) >> 1))
      return { type: kind, servers: Array.from({ length: count }, (_, i) => (server + i) % members) }
    }
    case 'link':
      return { type: 'link', from: server, to: (server + 1 + draw(7, members - 1)) % members, effect }
    case 'member':
      return { type: 'member', server, effect }
    case 'clients':
      return { type: 'clients', server, effect }
    case 'client-pause':
      return { type: 'client-pause', client: draw(8, shape.clients) }
    default:
      return kind satisfies never
  }
}

function effectOf(draw: (place: number, below: number) => number): RealLinkEffect {
  switch (draw(9, 6)) {
    case 0:
    case 1:
      return { type: 'cut' }
    case 2:
      return { type: 'one-way', direction: draw(10, 2) === 0 ? 'up' : 'down' }
    case 3:
      return { type: 'delay', ms: 5 + draw(11, 400) }
    case 4:
      return { type: 'throttle', bytesPerSecond: 500 * 2 ** draw(12, 8) }
    default:
      return { type: 'reset' }
  }
}

/** Describes a fault for people, as in `cut between S1 and S2`. */
export function describeFault(fault: RealFault, { servers }: Pick<Shape, 'servers'>): string {
  const name = (at: number): string => servers[at] ?? String(at)
  switch (fault.type) {
    case 'kill':
    case 'pause':
      return `${fault.type} ${fault.servers.map(name).join(', ')}`
    case 'link':
      return `${describeEffect(fault.effect)} between ${name(fault.from)} and ${name(fault.to)}`
    case 'member':
      return `${describeEffect(fault.effect)} between ${name(fault.server)} and the other members`
    case 'clients':
      return `${describeEffect(fault.effect)} between ${name(fault.server)} and the clients`
    case 'client-pause':
      return `pause client ${fault.client}`
    default:
      return fault satisfies never
  }
}

function describeEffect(effect: RealLinkEffect): string {
  switch (effect.type) {
    case 'cut':
    case 'reset':
      return effect.type
    case 'one-way':
      return `cut ${effect.direction === 'up' ? 'to' : 'from'} it`
    case 'delay':
      return `delay ${effect.ms} ms`
    case 'loss':
      return `lose ${effect.percent}% of the packets`
    case 'throttle':
      return `throttle ${effect.bytesPerSecond} bytes/s`
    default:
      return effect satisfies never
  }
}
