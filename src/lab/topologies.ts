/**
 * Network topologies: where a run's machines are, and the base latency between them. Faults add to it.
 *
 * Sources: region RTTs are averages from "Latency Between AWS Global Regions" (2016). Mars is 54.6 to 401 million km
 * away, at 299,792 km/s. The edge profile is invented: 10 to 40 ms, occasionally 500 ms, at 10 Mbit/s.
 */
import { drawsOf } from './sim/keyed-random.ts'
import { LAN, type LinkProfile } from './sim/link.ts'
import type { Simulation } from './sim/simulation.ts'

export type Topology = {
  readonly summary: string
  /** Election timeout for this topology; longer than the longest RTT between participating servers. */
  readonly electionTimeoutMs: number
  /** Link profile from one site to another. Servers occupy sites 0, 1 and so on, as do clients. */
  profile(from: number, to: number): LinkProfile
  /** Index of the site whose server is too distant to take part in Raft quorums, if any. */
  readonly away?: number
}

/** Round trips in milliseconds between Virginia, Ireland, Oregon, Tokyo and Sydney. */
const ROUND_TRIPS_MS = [
  [1, 80.5, 87, 145.3, 229.7],
  [80.5, 1, 137, 212.4, 309.6],
  [87, 137, 1, 89.1, 162.2],
  [145.3, 212.4, 89.1, 1, 103.9],
  [229.7, 309.6, 162.2, 103.9, 1],
] as const
const WAN_BYTES_PER_MS = 12_500
const ACCESS_BYTES_PER_MS = 1_250

/** Index of the site on Mars. It is the fourth, so every cluster has a quorum on Earth. */
const MARTIAN = 3
const LIGHT_KM_PER_MS = 299.792
const NEAREST_KM = 54_600_000
const FARTHEST_KM = 401_000_000

export type TopologyName = 'lan' | 'regions' | 'edge' | 'mars'

export const TOPOLOGIES: Readonly<Record<TopologyName, Topology>> = {
  lan: { summary: 'one building', electionTimeoutMs: 300, profile: () => LAN },
  regions: {
    summary: 'five regions on four continents, round trips of 80 to 310 ms',
    electionTimeoutMs: 1_000,
    profile(from, to) {
      const oneWayMs = (ROUND_TRIPS_MS[from % 5]?.[to % 5] ?? 1) / 2
      const around = { minMs: oneWayMs * 0.98, typicalMs: oneWayMs * 1.04, tailMs: oneWayMs * 2 + 10 }
      return { ...LAN, ...around, tailChance: 0.005, bytesPerMs: WAN_BYTES_PER_MS }
    },
  },
  edge: {
    summary: 'each machine behind an access line of its own: slow, narrow and uneven',
    electionTimeoutMs: 1_000,
    profile: (from, to) =>
      from === to
        ? LAN
        : { ...LAN, minMs: 10, typicalMs: 40, tailMs: 500, tailChance: 0.01, bytesPerMs: ACCESS_BYTES_PER_MS },
  },
  mars: {
    summary: 'one machine is light-minutes away: it cannot participate, and must not disrupt the others',
    electionTimeoutMs: 300,
    away: MARTIAN,
    profile(from, to) {
      if ((from === MARTIAN) === (to === MARTIAN)) return LAN
      const [minMs, typicalMs] = [NEAREST_KM / LIGHT_KM_PER_MS, FARTHEST_KM / LIGHT_KM_PER_MS]
      return { ...LAN, minMs, typicalMs, tailMs: typicalMs, tailChance: 0 }
    },
  },
}

/** The topologies that seeds draw from, weighted towards the LAN, where the most happens per simulated second. */
const BY_SEED: readonly TopologyName[] = ['lan', 'lan', 'regions', 'lan', 'edge', 'lan', 'lan', 'mars']

export function drawTopology(seed: number): TopologyName {
  return BY_SEED[drawsOf(seed, 'planet', 'place').integer(0, BY_SEED.length)] as TopologyName
}

/**
 * Applies a topology to all links between these processes. A process's site is its index in its list, so client 0 is
 * next to server 0. The returned function places a later machine at the next free site.
 */
export function settleOn(
  planet: TopologyName,
  simulation: Simulation,
  machines: readonly string[],
  clients: readonly string[],
): (machine: string) => void {
  const placed = [machines, clients].flatMap((names) => names.map((name, place) => ({ name, place })))
  for (const { name } of placed) simulation.process(name)
  const join = (one: Placed, other: Placed): void => {
    if (one !== other)
      simulation.link(one.name, other.name).profile = TOPOLOGIES[planet].profile(one.place, other.place)
  }
  for (const one of placed) for (const other of placed) join(one, other)
  let next = machines.length
  return (name) => {
    const late = { name, place: next++ }
    for (const other of placed) {
      join(late, other)
      join(other, late)
    }
    placed.push(late)
  }
}

type Placed = { readonly name: string; readonly place: number }
