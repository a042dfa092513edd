/** The aims of a capacity run, checked against its measurements. */

export type Step = {
  readonly name: string
  readonly tookMs: number
  /** Of the servers, the commands and the benchmark together. */
  readonly cpuMs: number
  /** The peak of any server, without mapped files. */
  readonly memoryMib: number
  /** The longest wait of a probe. */
  readonly probeMs: number
  /** Elections without a fault. */
  readonly elections: number
  /** What was lost or refused. */
  readonly errors: readonly string[]
}

export type LoadRun = {
  readonly count: number
  readonly tenths: readonly Step[]
  /** The index of the first tenth that began while objects spilled. */
  readonly firstSpilling: number | undefined
  readonly maintenance: readonly Step[]
}

export type Verdict = { readonly aim: string; readonly isMet: boolean; readonly seen: string }

const MAX_PROBE_MS = 2_000
const MAX_MEMORY_MIB = 1_024
const MAX_LOAD_SLOWDOWN = 2
/** Fifteen times as long for ten times the data. */
const MAX_GROWTH_FACTOR = 1.5

const worstBy = <T>(items: readonly T[], valueOf: (item: T) => number): T =>
  items.reduce((worst, item) => (valueOf(item) > valueOf(worst) ? item : worst))

const times = (step: Step, base: Step): string =>
  `${(step.tookMs / base.tookMs).toFixed(1)} times as long, ${(step.cpuMs / Math.max(1, base.cpuMs)).toFixed(1)} times the CPU time`

function loadRate({ tenths, firstSpilling = 1 }: LoadRun): Verdict {
  // The first tenth warms up the JIT. The last one is no base for itself.
  const [base, last] = [tenths[Math.min(Math.max(1, firstSpilling), tenths.length - 2)], tenths.at(-1)]
  if (base === undefined || last === undefined) throw new Error('a load has ten tenths')
  return {
    aim: `the last tenth loads at least half as fast as ${base.name}`,
    isMet: last.tookMs <= base.tookMs * MAX_LOAD_SLOWDOWN,
    seen: times(last, base),
  }
}

function maintenanceGrowth(run: LoadRun, smaller: LoadRun): Verdict {
  const dataFactor = run.count / smaller.count
  const pairs = run.maintenance.map((step, i) => ({ step, base: smaller.maintenance[i] ?? step }))
  const { step, base } = worstBy(pairs, (pair) => pair.step.tookMs / pair.base.tookMs)
  const maxFactor = dataFactor * MAX_GROWTH_FACTOR
  return {
    aim: `maintenance takes at most ${Math.round(maxFactor)} times as long for ${Math.round(dataFactor)} times the data`,
    isMet: step.tookMs <= base.tookMs * maxFactor,
    seen: `${step.name}: ${times(step, base)}`,
  }
}

/** The aims that every step of every load has. */
export function checkSteps(steps: readonly Step[]): readonly Verdict[] {
  const none = (aim: string, countOf: (step: Step) => number): Verdict => {
    const found = steps.filter((step) => countOf(step) > 0).map((step) => `${countOf(step)} in ${step.name}`)
    return { aim, isMet: found.length === 0, seen: found.join(', ') || 'none' }
  }
  const slowest = worstBy(steps, ({ probeMs }) => probeMs)
  const largest = worstBy(steps, ({ memoryMib }) => memoryMib)
  return [
    none('nothing is lost or refused', ({ errors }) => errors.length),
    none('no election without a fault', ({ elections }) => elections),
    {
      aim: 'no probe waits more than 2 s',
      isMet: slowest.probeMs <= MAX_PROBE_MS,
      seen: `${Math.round(slowest.probeMs)} ms in ${slowest.name}`,
    },
    {
      aim: 'a server’s memory stays under 1 GiB',
      isMet: largest.memoryMib < MAX_MEMORY_MIB,
      seen: `${Math.round(largest.memoryMib)} MiB in ${largest.name}`,
    },
  ]
}

/** `smaller` is the same load's run at a smaller size, if there was one. */
export function checkAims(run: LoadRun, smaller: LoadRun | undefined): readonly Verdict[] {
  return [
    ...checkSteps([...run.tenths, ...run.maintenance]),
    loadRate(run),
    ...(smaller === undefined ? [] : [maintenanceGrowth(run, smaller)]),
  ]
}

export const under = (aim: string, value: number, limit: number, unit: string): Verdict => ({
  aim,
  isMet: value < limit,
  seen: `${Number(value.toPrecision(3))} ${unit}`,
})
