/**
 * Network partitions between servers: complete, one-way and partial (Alquraan et al., OSDI 2018; ring and bridge are
 * Jepsen's). Clients still reach all servers.
 */
import type { SimServer } from '../cluster.ts'
import type { FaultParams } from './fault.ts'
import { integerFrom, listOf, numberFrom, oneOf, TARGET, TARGETS } from './param-validation.ts'
import { type KindOf, resolve, resolveAll, type FaultContext, undoAll } from './kind.ts'

type Kinds = 'isolate' | 'unaware-leader' | 'rivals' | 'cut-pair' | 'ring' | 'bridge'

const MODE = oneOf('hold', 'reset')
const PLACE = integerFrom(0, 99)

export const PARTITION_KINDS: { readonly [Kind in Kinds & keyof FaultParams]: KindOf<Kind> } = {
  isolate: {
    weight: 3,
    relativeDuration: 1.5,
    fields: { targets: TARGETS, direction: oneOf('both', 'in', 'out'), mode: MODE },
    draw: (chance) => ({
      targets: chance.some(),
      direction: chance.one(['both', 'both', 'both', 'in', 'out']),
      mode: chance.mode(),
    }),
    inject(stage, { targets, direction, mode }) {
      const inside = new Set(resolveAll(stage, targets))
      return blockLinks(stage, mode, (from, to) => {
        if (inside.has(from) === inside.has(to)) return false
        return direction === 'both' || inside.has(direction === 'out' ? from : to)
      })
    },
  },
  'unaware-leader': {
    weight: 1.5,
    relativeDuration: 5,
    fields: { mode: MODE },
    draw: (chance) => ({ mode: chance.mode() }),
    inject(stage, { mode }) {
      const leader = resolve(stage, 'leader')
      if (leader === undefined) return undefined
      const cut = blockLinks(stage, mode, (from, to) => (from === leader) !== (to === leader))
      return cut && undoAll([leader.process.clock.drift(0), cut])
    },
  },
  rivals: {
    weight: 1,
    relativeDuration: 1.5,
    fields: { byMs: numberFrom(0, 3_600_000) },
    draw: (chance) => ({ byMs: 2_000 + chance.fraction() * 2_000 }),
    inject(stage, { byMs }) {
      const leader = resolve(stage, 'leader')
      if (leader === undefined) return undefined
      for (const server of stage.cluster.servers) if (server !== leader) server.process.clock.leap(byMs)
      return blockLinks(stage, 'hold', (from, to) => (from === leader) !== (to === leader))
    },
  },
  'cut-pair': {
    weight: 1,
    relativeDuration: 1.5,
    fields: { one: TARGET, other: PLACE, direction: oneOf('both', 'out'), mode: MODE },
    draw: (chance) => ({
      one: chance.target(),
      other: chance.integer(chance.servers),
      direction: chance.one(['both', 'both', 'out']),
      mode: chance.mode(),
    }),
    inject(stage, { one, other, direction, mode }) {
      const [a, b] = [resolve(stage, one), resolve(stage, other)]
      return blockLinks(
        stage,
        mode,
        (from, to) => (from === a && to === b) || (direction === 'both' && from === b && to === a),
      )
    },
  },
  ring: {
    weight: 1,
    relativeDuration: 1.5,
    fields: { order: listOf(PLACE), mode: MODE },
    draw: (chance) => ({ order: chance.order(), mode: chance.mode() }),
    inject(stage, { order, mode }) {
      const servers = resolveAll(stage, order)
      // Each server hears a majority including itself; half of the others, rounded down, precede it in the ring.
      const reachable = Math.floor(servers.length / 2)
      const before = Math.floor(reachable / 2)
      return blockLinks(stage, mode, (from, to) => {
        const [speaker, listener] = [servers.indexOf(from), servers.indexOf(to)]
        if (speaker < 0 || listener < 0) return false
        const steps = (speaker - listener + before + servers.length) % servers.length
        return steps > reachable
      })
    },
  },
  bridge: {
    weight: 1,
    relativeDuration: 1.5,
    fields: { bridge: TARGET, side: TARGETS, mode: MODE },
    draw: (chance) => {
      const [bridge, ...others] = chance.order()
      const isLeader = chance.fraction() < 0.4
      return {
        bridge: isLeader ? 'leader' : (bridge ?? 0),
        side: others.length === 0 ? [0] : others.slice(0, Math.ceil(others.length / 2)),
        mode: chance.mode(),
      }
    },
    inject(stage, { bridge, side, mode }) {
      const between = resolve(stage, bridge)
      const inside = new Set(resolveAll(stage, side))
      return blockLinks(
        stage,
        mode,
        (from, to) => from !== between && to !== between && inside.has(from) !== inside.has(to),
      )
    },
  },
}

/**
 * Blocks the links selected by `isCut`; `reset` also resets their connections. Returns the undo function, or undefined
 * if none matched.
 */
function blockLinks(
  { simulation, cluster: { servers } }: FaultContext,
  mode: 'hold' | 'reset',
  isCut: (from: SimServer, to: SimServer) => boolean,
): (() => void) | undefined {
  const undos: (() => void)[] = []
  for (const from of servers) {
    for (const to of servers) {
      if (from === to || !isCut(from, to)) continue
      undos.push(simulation.link(from.name, to.name).impair({ blocked: true }))
      if (mode === 'reset') simulation.resetConnections(from.name, to.name)
    }
  }
  return undos.length === 0 ? undefined : undoAll(undos)
}
