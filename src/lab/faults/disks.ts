/** Disk faults. Lost, torn and reordered writes are not listed: every crash causes them for unsynced data. */
import type { DiskEffect, DiskOperation } from '../sim/disk-effects.ts'
import type { FaultParams, Target } from './fault.ts'
import { FLAG, integerFrom, maybe, numberFrom, TARGET, TARGETS } from './param-validation.ts'
import { type FaultRandom, type KindOf, resolveAll, type FaultContext, withTarget, undoAll } from './kind.ts'

type Kinds =
  | 'slow-disk'
  | 'stalled-disk'
  | 'read-errors'
  | 'write-errors'
  | 'sync-errors'
  | 'wrong-reads'
  | 'short-reads'
  | 'full-disk'

type Failing = { readonly target: Target; readonly chance: number }

const impair = (stage: FaultContext, target: Target, effect: DiskEffect): (() => void) | undefined =>
  withTarget(stage, target, ({ process }) => process.disk.impair(effect))

/** Defines a fault that makes the given disk operations fail with some probability, up to 1. */
function failing(...operations: readonly DiskOperation[]): KindOf<'read-errors' | 'write-errors' | 'sync-errors'> {
  return {
    weight: 0.4,
    relativeDuration: 1,
    fields: { target: TARGET, chance: CHANCE },
    draw: drawFailing,
    inject: (stage, { target, chance }) => impair(stage, target, { failing: { operations, chance } }),
  }
}

/** The fraction of full-disk faults that simulate a copy-on-write file system. */
const COPYING = 0.3
const CHANCE = numberFrom(1e-6, 1)

function drawFailing(chance: FaultRandom): Failing {
  const target = chance.target()
  return { target, chance: chance.one([0.003, 0.03, 0.3, 1]) }
}

export const DISK_KINDS: { readonly [Kind in Kinds & keyof FaultParams]: KindOf<Kind> } = {
  'slow-disk': {
    weight: 1,
    relativeDuration: 20,
    fields: { target: TARGET, factor: numberFrom(1, 1e6) },
    draw: (chance) => ({ target: chance.target(), factor: 1 + chance.fraction() ** 2 * 200 }),
    inject: (stage, { target, factor }) => impair(stage, target, { slower: factor }),
  },
  'stalled-disk': {
    weight: 0.6,
    relativeDuration: 1.5,
    fields: { target: TARGET },
    draw: (chance) => ({ target: chance.target() }),
    inject: (stage, { target }) => impair(stage, target, { stalled: true }),
  },
  'read-errors': failing('open', 'read', 'size', 'list'),
  'write-errors': failing('write', 'truncate', 'remove', 'make-directory'),
  'sync-errors': failing('datasync', 'replace', 'sync-directory'),
  'wrong-reads': {
    weight: 0.4,
    relativeDuration: 3,
    fields: { target: TARGET, chance: CHANCE },
    draw: drawFailing,
    inject: (stage, { target, chance }) => impair(stage, target, { misreads: chance }),
  },
  'short-reads': {
    weight: 0.4,
    relativeDuration: 6,
    fields: { target: TARGET },
    draw: (chance) => ({ target: chance.target() }),
    inject: (stage, { target }) => impair(stage, target, { shortReads: true }),
  },
  'full-disk': {
    weight: 1,
    relativeDuration: 1.5,
    fields: { targets: TARGETS, spareBytes: integerFrom(0, 2 ** 53), copiesOnWrite: maybe(FLAG) },
    draw: (chance) => ({
      targets: chance.targets(),
      spareBytes: Math.floor(chance.fraction() ** 4 * 65_536),
      copiesOnWrite: chance.fraction() < COPYING,
    }),
    inject(stage, { targets, spareBytes, copiesOnWrite = false }) {
      const servers = resolveAll(stage, targets)
      if (servers.length === 0) return undefined
      return undoAll(
        servers.map(({ process: { disk } }) =>
          disk.impair({ capacityBytes: disk.usedBytes + spareBytes, copiesOnWrite }),
        ),
      )
    },
  },
}
