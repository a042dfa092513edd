/**
 * Clock faults. A monotonic clock may drift, jump forward or freeze, but never goes back. A wall clock may show
 * anything, since no guarantee depends on it.
 */
import type { FaultKind, FaultParams } from './fault.ts'
import { numberFrom, TARGET, TARGETS } from './param-validation.ts'
import { DONE, type KindOf, repeat, resolveAll, withTarget } from './kind.ts'

type Kinds = 'clock-drift' | 'clock-leap' | 'clock-freeze' | 'wall-jump' | 'wall-offset' | 'wall-freeze' | 'wall-strobe'

/** The largest clock jump that a fault plan may specify: about 30 years. */
const MAX_SKEW_MS = 1e12
const HOUR_MS = 3_600_000

export const CLOCK_KINDS: { readonly [Kind in Kinds & keyof FaultParams]: KindOf<Kind> } = {
  'clock-drift': {
    weight: 1,
    relativeDuration: 20,
    fields: { target: TARGET, rate: numberFrom(0.01, 100) },
    draw: (chance) => ({ target: chance.target(), rate: 0.9 + chance.fraction() * 0.2 }),
    inject: (stage, { target, rate }) => withTarget(stage, target, ({ process: { clock } }) => clock.drift(rate)),
  },
  'clock-leap': {
    weight: 0.5,
    relativeDuration: 0,
    fields: { targets: TARGETS, byMs: numberFrom(0, MAX_SKEW_MS) },
    // Clocks often jump together, to provoke simultaneous elections.
    draw: (chance) => ({
      targets: chance.fraction() < 0.6 ? chance.order() : [chance.target()],
      byMs: chance.fraction() ** 2 * 20_000,
    }),
    inject(stage, { targets, byMs }) {
      const servers = resolveAll(stage, targets)
      for (const { process } of servers) process.clock.leap(byMs)
      return servers.length === 0 ? undefined : DONE
    },
  },
  'clock-freeze': {
    weight: 0.5,
    relativeDuration: 1.5,
    fields: { target: TARGET },
    draw: (chance) => ({ target: chance.target() }),
    inject: (stage, { target }) => withTarget(stage, target, ({ process: { clock } }) => clock.drift(0)),
  },
  'wall-jump': {
    weight: 0.5,
    relativeDuration: 0,
    fields: { target: TARGET, byMs: numberFrom(-MAX_SKEW_MS, MAX_SKEW_MS) },
    draw: (chance) => ({ target: chance.target(), byMs: (chance.fraction() - 0.5) * 2 * HOUR_MS }),
    inject: (stage, { target, byMs }) => withTarget(stage, target, ({ process: { clock } }) => clock.jumpWall(byMs)),
  },
  'wall-offset': {
    weight: 0.3,
    relativeDuration: 3,
    fields: { target: TARGET, byMs: numberFrom(-MAX_SKEW_MS, MAX_SKEW_MS) },
    draw: (chance) => ({ target: chance.target(), byMs: (chance.fraction() - 0.5) * 2 * HOUR_MS }),
    inject: (stage, { target, byMs }) =>
      withTarget(stage, target, ({ process: { clock } }) => {
        clock.jumpWall(byMs)
        return () => clock.jumpWall(-byMs)
      }),
  },
  'wall-freeze': {
    weight: 0.3,
    relativeDuration: 2,
    fields: { target: TARGET },
    draw: (chance) => ({ target: chance.target() }),
    inject: (stage, { target }) => withTarget(stage, target, ({ process: { clock } }) => clock.freezeWall()),
  },
  'wall-strobe': {
    weight: 0.3,
    relativeDuration: 1,
    fields: { target: TARGET, byMs: numberFrom(-MAX_SKEW_MS, MAX_SKEW_MS), everyMs: numberFrom(0.1, MAX_SKEW_MS) },
    draw: (chance) => ({
      target: chance.target(),
      byMs: (chance.fraction() - 0.5) * 2 * HOUR_MS,
      everyMs: 1 + chance.fraction() ** 2 * 200,
    }),
    inject: (stage, { target, byMs, everyMs }) =>
      withTarget(stage, target, ({ process: { clock } }) => {
        let offsetMs = 0
        const show = (next: number): void => {
          clock.jumpWall(next - offsetMs)
          offsetMs = next
        }
        const stop = repeat(stage.simulation, everyMs, () => show(offsetMs === 0 ? byMs : 0))
        return () => {
          stop()
          show(0)
        }
      }),
  },
}

/** Every kind that changes a server's clock, including two partitions that do so as well. */
export const CLOCK_FAULTS: ReadonlySet<FaultKind> = new Set([
  ...(Object.keys(CLOCK_KINDS) as Kinds[]),
  ...(['unaware-leader', 'rivals'] as const),
])
