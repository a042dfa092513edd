/**
 * Data-loss faults. Most are detected, by the server on read or by peers from its instance id. They are limited by the
 * loss budget, and an operator replaces the server afterwards.
 *
 * Two are undetectable, and exist to show that the checkers catch their consequences.
 */
import type { SimServer } from '../cluster.ts'
import type { FaultParams } from './fault.ts'
import { FLAG, integerFrom, oneOf, TARGET, TARGETS } from './param-validation.ts'
import { type KindOf, resolve, resolveAll, type FaultContext, undoAll } from './kind.ts'

type Kinds = 'lost-disk' | 'flipped-bits' | 'misdirected-writes' | 'missing-files' | 'lying-syncs' | 'old-image'

/** A server's data directory, and its subdirectories for the WAL and the storage engine. */
const PARTS = { all: 'data', log: 'data/log', engine: 'data/engine' } as const

export const LOSS_KINDS: { readonly [Kind in Kinds & keyof FaultParams]: KindOf<Kind> } = {
  'lost-disk': {
    weight: 0.3,
    relativeDuration: 1,
    fields: { target: TARGET },
    draw: (chance) => ({ target: chance.target() }),
    inject(stage, { target }) {
      const server = resolve(stage, target)
      const id = server?.member?.id
      // A server that was removed is never started again, so it cannot lose anything.
      if (server?.member === undefined || server.removed || id === undefined || !stage.budget.take(id)) return undefined
      server.member.loseDisk()
      return () => {
        // An already replaced server may have rejoined as a new member, and needs no replacement.
        if (server.member?.id === id) stage.repairer.replace(server)
      }
    },
  },
  'flipped-bits': damage('flip'),
  'misdirected-writes': damage('misdirect'),
  'missing-files': {
    weight: 0,
    relativeDuration: 1,
    fields: { target: TARGET, part: oneOf('log', 'engine', 'both', 'newest') },
    draw: (chance) => ({ target: chance.target(), part: chance.one(['log', 'engine', 'both']) }),
    inject(stage, { target, part }) {
      const server = resolve(stage, target)
      const id = server?.member?.id
      if (server === undefined || id === undefined || !stage.budget.take(id)) return undefined
      const { disk } = server.process
      server.crash({ keepWrites: false, silent: false })
      let isGone = false
      if (part === 'newest') isGone = disk.misplace(PARTS.log, true)
      else
        for (const lost of part === 'both' ? (['log', 'engine'] as const) : [part]) isGone = disk.misplace(PARTS[lost])
      server.start()
      if (isGone) return () => stage.repairer.replace(server)
      stage.budget.giveBack(id)
      return undefined
    },
  },
  'lying-syncs': undetectable(({ process }) => process.disk.lie()),
  'old-image': undetectable((server) => {
    const restore = server.process.disk.image()
    return () => {
      server.crash({ keepWrites: false, silent: false })
      restore()
      server.start()
    }
  }),
}

/**
 * Defines a data-loss fault that servers cannot detect, such as an fsync that persists nothing. Only specific scenarios
 * use these.
 */
function undetectable(happen: (server: SimServer) => () => void): KindOf<'lying-syncs' | 'old-image'> {
  return {
    weight: 0,
    relativeDuration: 3,
    fields: { targets: TARGETS },
    draw: (chance) => ({ targets: chance.targets() }),
    inject(stage, { targets }) {
      const servers = resolveAll(stage, targets)
      return servers.length === 0 ? undefined : undoAll(servers.map(happen))
    },
  }
}

function damage(how: 'flip' | 'misdirect'): KindOf<'flipped-bits' | 'misdirected-writes'> {
  return {
    weight: 0.4,
    relativeDuration: 1,
    fields: { target: TARGET, part: oneOf('all', 'log', 'engine'), count: integerFrom(1, 1_000), restarts: FLAG },
    draw: (chance) => ({
      target: chance.target(),
      part: chance.one(['all', 'log', 'log', 'engine']),
      count: chance.one([1, 1, 4]),
      restarts: chance.fraction() < 0.6,
    }),
    inject: (stage, params) => begin(stage, how, params),
  }
}

function begin(
  stage: FaultContext,
  how: 'flip' | 'misdirect',
  params: FaultParams['flipped-bits'],
): (() => void) | undefined {
  const { target, part, count, restarts } = params
  const server = resolve(stage, target)
  const id = server?.member?.id
  if (server === undefined || id === undefined || !stage.budget.take(id)) return undefined
  const { disk } = server.process
  let hits = 0
  for (let i = 0; i < count; i++) if (disk.damage(how, PARTS[part]) !== undefined) hits++
  if (hits === 0) {
    stage.budget.giveBack(id)
    return undefined
  }
  if (restarts) {
    server.crash({ keepWrites: false, silent: false })
    server.start()
  }
  return () => {
    // Nothing was lost if the server overwrote or deleted the damaged data before reading it.
    if (server.member?.refused === undefined && !disk.isDamaged) stage.budget.giveBack(id)
    else stage.repairer.replace(server)
  }
}
