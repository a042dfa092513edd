/** The sizing rules, alone and in a model of servers that batch. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type DiskUse, serversForDisks } from './disk-sizing.ts'
import { observeShrink } from './failed-shrink.ts'
import { planSize, type Sizing, type SizingInput, type SizingLoad, type SizingMemory } from './sizing.ts'

const MINUTE_MS = 60_000
const HOUR_MS = 60 * MINUTE_MS
const TICK_MS = 5_000
const IDLE: SizingLoad = { busyShare: 0.03, waitMs: 0, isSpreadable: true }
const OVERLOADED: SizingLoad = { busyShare: 0.97, waitMs: 9, isSpreadable: true }
const times = (count: number, load: SizingLoad): SizingLoad[] => Array.from({ length: count }, () => load)

const disk = (usedBytes: number, roomBytes = 100): DiskUse => ({ usedBytes, roomBytes })
const equalDisks = (count: number, usedBytes: number): DiskUse[] => Array.from({ length: count }, () => disk(usedBytes))

const QUIET: Omit<SizingInput, 'nowMs' | 'size' | 'loads'> = {
  min: 3,
  unreported: 0,
  lost: 0,
  replicas: 0,
  disks: [],
  draining: 0,
  lastStepMs: -Infinity,
  isFragile: false,
  isAwaitingServers: false,
  shrinkAfterMs: 15 * MINUTE_MS,
}

/** The result after the same observation for `forMs`. */
function after(forMs: number, loads: readonly SizingLoad[], more: Partial<SizingInput> = {}): Sizing {
  const input = { ...QUIET, size: loads.length, loads, ...more }
  return planSize(planSize({}, { ...input, nowMs: 0 }).memory, { ...input, nowMs: forMs })
}

test('the cluster grows by the share of servers that have waited for a minute, and at least until all would be half busy', () => {
  const half = [...times(6, OVERLOADED), ...times(6, { ...IDLE, busyShare: 0.5 })]
  assert.equal(after(MINUTE_MS - 1, half).needed, 12)
  assert.equal(after(MINUTE_MS, half).needed, 18)
  assert.deepEqual(after(MINUTE_MS, half).reasons, [{ kind: 'waiting', text: 'requests wait 9 ms on 6 of them' }])
  assert.equal(after(MINUTE_MS, [OVERLOADED, ...times(39, { ...IDLE, busyShare: 0.7 })]).needed, 57)
})

test('a deploy does not restart the wait before a shrink, but a long gap in the reports does', () => {
  const neededAfterGap = (gapMinutes: number): number => {
    let sizing = after(0, times(8, IDLE))
    for (let minute = 1; minute <= 15; minute++) {
      const unreported = Number(minute > 5 && minute <= 5 + gapMinutes)
      const loads = times(8 - unreported, IDLE)
      sizing = planSize(sizing.memory, { ...QUIET, size: 8, loads, unreported, nowMs: minute * MINUTE_MS })
    }
    return sizing.needed
  }
  assert.deepEqual([0, 3, 4].map(neededAfterGap), [3, 3, 8])
})

test('no server is bought by CPU time alone, by load that cannot spread, or while others have room', () => {
  assert.equal(after(HOUR_MS, times(3, { ...OVERLOADED, waitMs: 1 })).needed, 3)
  assert.equal(after(HOUR_MS, times(3, { ...OVERLOADED, isSpreadable: false })).needed, 3)
  assert.equal(after(MINUTE_MS, [OVERLOADED, IDLE, IDLE]).needed, 3)
})

test('growth waits for the servers that were asked for, and up to two minutes for the planner', () => {
  assert.equal(after(HOUR_MS, times(3, OVERLOADED), { isAwaitingServers: true }).needed, 3)
  assert.equal(after(MINUTE_MS, times(3, OVERLOADED), { lastStepMs: MINUTE_MS }).needed, 3)
  assert.equal(after(2 * MINUTE_MS, times(3, OVERLOADED), { lastStepMs: 2 * MINUTE_MS }).needed, 6)
})

test('full disks, many replicas and lost servers need more servers at once', () => {
  const kinds = (more: Partial<SizingInput>): unknown[] => {
    const { needed, reasons } = after(0, times(4, IDLE), more)
    return [needed, ...reasons.map(({ kind }) => kind)]
  }
  assert.deepEqual(kinds({ disks: equalDisks(4, 69) }), [4, 'disks'])
  assert.deepEqual(kinds({ disks: equalDisks(4, 90) }), [6, 'disks'])
  assert.deepEqual(kinds({ replicas: 450 }), [5, 'replicas'])
  assert.deepEqual(kinds({ min: 5, size: 5, lost: 1 }), [6, 'away'])
  assert.deepEqual(kinds({ min: 5, size: 6, lost: 1 }), [6])
})

test('the cluster shrinks by a quarter after 15 idle minutes, but not during a repair', () => {
  assert.equal(after(15 * MINUTE_MS - 1, times(12, IDLE)).next, 12)
  const { needed, next } = after(15 * MINUTE_MS, times(12, IDLE))
  assert.deepEqual({ needed, next }, { needed: 3, next: 9 })
  assert.equal(after(HOUR_MS, times(12, IDLE), { isFragile: true }).next, 12)
})

test('an idle cluster says that an unfinished upgrade keeps it from shrinking', () => {
  const upgrading = { isFragile: true, isUpgradeUnfinished: true }
  const { next, reasons } = after(HOUR_MS, times(12, IDLE), upgrading)
  assert.deepEqual([next, reasons.map(({ kind }) => kind)], [12, ['upgrade']])
  assert.deepEqual(after(HOUR_MS, times(3, IDLE), upgrading).reasons, [])
})

test('a missing report pauses a shrink that is under way, and load ends it', () => {
  const nextAfter = (interruption: Partial<SizingInput>): readonly number[] => {
    let { memory } = after(15 * MINUTE_MS, times(12, IDLE))
    return [{}, interruption, {}].map((more, at) => {
      const nowMs = (16 + 2 * at) * MINUTE_MS
      const sizing = planSize(memory, { ...QUIET, nowMs, size: 9, loads: times(9, IDLE), ...more })
      ;({ memory } = sizing)
      return sizing.next
    })
  }
  assert.deepEqual(nextAfter({ loads: times(8, IDLE), unreported: 1 }), [9, 9, 7])
  assert.deepEqual(nextAfter({ loads: times(9, { ...IDLE, busyShare: 0.55 }) }), [9, 9, 9])
})

test('a missing report does not count as no load', () => {
  assert.equal(after(HOUR_MS, times(11, IDLE), { size: 12, unreported: 1 }).next, 12)
  assert.equal(after(HOUR_MS, times(8, OVERLOADED), { size: 12, unreported: 4 }).next, 12)
})

/** A server pays 450 µs for a batch and 45 for a write. Batches grow until it is at most 97 % busy, and requests wait. */
function loadOfModel(putsPerSecond: number, servers: number): SizingLoad {
  const shards = Math.max(12, 2 * servers)
  const rate = putsPerSecond / shards
  // A leader, and two followers at 70 % of its cost.
  const used = (batchS: number): number => ((2.4 * shards) / servers) * rate * (450e-6 / (1 + rate * batchS) + 45e-6)
  let batchS = 1.5e-3
  while (used(batchS) > 0.97 && batchS < 0.2) batchS *= 1.15
  return { busyShare: Math.min(1, used(batchS)), waitMs: (batchS - 1.5e-3) * 1_000, isSpreadable: true }
}

/** Runs the rules against the model. Each change of size keeps the planner busy for 40 seconds. */
function runModel(hours: number, rateAt: (nowMs: number) => number) {
  const result = { size: 3, peak: 3, turns: 0, lastChangeMs: 0, waitMs: 0 }
  let memory: SizingMemory = {}
  let direction = 0
  for (let nowMs = 0; nowMs < hours * HOUR_MS; nowMs += TICK_MS) {
    const { size, lastChangeMs } = result
    const load = loadOfModel(rateAt(nowMs), size)
    const lastStepMs = Math.min(nowMs, lastChangeMs + 40_000)
    const sizing = planSize(memory, { ...QUIET, nowMs, size, loads: times(size, load), lastStepMs })
    ;({ memory } = sizing)
    result.waitMs = load.waitMs
    if (sizing.next === size) continue
    if (Math.sign(sizing.next - size) === -direction) result.turns++
    direction = Math.sign(sizing.next - size)
    Object.assign(result, { size: sizing.next, peak: Math.max(result.peak, sizing.next), lastChangeMs: nowMs })
  }
  return result
}

test('in the model a steady load gets one size, at which no request waits long', () => {
  const { size, turns, lastChangeMs, waitMs } = runModel(4, () => 40_000)
  assert.ok(size >= 12 && size <= 25, `${size} servers`)
  assert.ok(turns === 0 && lastChangeMs < 20 * MINUTE_MS && waitMs <= 5)
})

test('in the model the cluster returns to three servers within an hour after the load', () => {
  const { size, peak, lastChangeMs } = runModel(10, (nowMs) => (nowMs < HOUR_MS ? 40_000 : 800))
  assert.ok(peak >= 12 && size === 3 && lastChangeMs < 2 * HOUR_MS, JSON.stringify({ size, peak, lastChangeMs }))
})

test('in the model a peak every 20 minutes does not make the size oscillate', () => {
  const { turns } = runModel(4, (nowMs) => (nowMs % (20 * MINUTE_MS) < 3 * MINUTE_MS ? 40_000 : 800))
  assert.equal(turns, 2)
})

test('the cluster shrinks only if the data fits on the disks that stay', () => {
  const nextWith = (disks: readonly DiskUse[]): number => after(HOUR_MS, times(disks.length, IDLE), { disks }).next
  assert.equal(nextWith(equalDisks(4, 44)), 3)
  assert.equal(nextWith(equalDisks(4, 46)), 4)
  assert.equal(nextWith([...equalDisks(3, 53), disk(53, 5_000)]), 4, 'the large disk would leave')
  assert.equal(nextWith([disk(70, 5_000), disk(70, 5_000), disk(70, 5_000), disk(70)]), 3, 'the small one would')
  assert.equal(nextWith([disk(80, 5_000), disk(80, 5_000), disk(80), disk(80, 5_000)]), 4, 'one disk would overflow')
})

type Conditions = (servers: number) => { readonly load: SizingLoad; readonly disks: readonly DiskUse[] }

/** Runs the rules for three days, with drains that take a minute. Returns the sizes after each drain or growth. */
function sizesUnder(conditionsAt: (nowMs: number) => Conditions): readonly number[] {
  const sizes = [4]
  let memory: SizingMemory = {}
  let drainEndsMs: number | undefined
  for (let nowMs = 0; nowMs < 72 * HOUR_MS; nowMs += 4 * TICK_MS) {
    const size = sizes.at(-1) ?? 0
    const { load, disks } = conditionsAt(nowMs)(size)
    const draining = drainEndsMs === undefined ? 0 : 1
    const sizing = planSize(memory, { ...QUIET, nowMs, size, loads: times(size, load), disks, draining })
    ;({ memory } = sizing)
    if (sizing.next > size) sizes.push(size + 1)
    else if (sizing.next < size) drainEndsMs ??= nowMs + MINUTE_MS
    if (drainEndsMs === undefined || nowMs < drainEndsMs) continue
    sizes.push(size - 1)
    drainEndsMs = undefined
  }
  return sizes
}

test('a shrink that slow machines or indivisible data undo is repeated only once the demand has fallen', () => {
  const slow: Conditions = (servers) => ({ load: servers > 3 ? { ...IDLE, busyShare: 0.35 } : OVERLOADED, disks: [] })
  const lumpy: Conditions = (servers) => ({
    load: IDLE,
    disks:
      servers > 3
        ? [disk(0, 10), disk(0, 10), disk(100, 500), disk(18, 900)]
        : [disk(9.9, 10), disk(9.9, 10), disk(98.2, 500)],
  })
  const quiet: Conditions = () => ({ load: IDLE, disks: equalDisks(4, 0) })
  for (const conditions of [slow, lumpy]) {
    assert.deepEqual(
      sizesUnder(() => conditions),
      [4, 3, 4],
    )
    assert.deepEqual(
      sizesUnder((nowMs) => (nowMs < 48 * HOUR_MS ? conditions : quiet)),
      [4, 3, 4, 3],
    )
  }
})

test('data that arrives just after a shrink is not blamed on it', () => {
  const withBytes: (usedBytes: number) => Conditions = (usedBytes) => (servers) => ({
    load: IDLE,
    disks: equalDisks(servers, usedBytes / servers),
  })
  const isLarge = (nowMs: number): boolean => nowMs > 18 * MINUTE_MS && nowMs < HOUR_MS
  assert.deepEqual(
    sizesUnder((nowMs) => withBytes(isLarge(nowMs) ? 240 : 60)),
    [4, 3, 4, 3],
  )
})

test('a shrink is not blamed on disks whose sizes were unknown at its start', () => {
  const disks = [disk(120, 100), disk(120, 100), disk(0, Infinity)]
  assert.ok(serversForDisks(disks, 'grow') > 3)
  const attempt = { servers: 3, busy: 0, fill: 0, untilMs: HOUR_MS }
  const observation = { nowMs: 0, present: 3, draining: 0, busy: 0, busyLimit: 1, probationMs: HOUR_MS }
  assert.equal(observeShrink({ attempt }, { ...observation, disks }).failed, undefined)
})

test('the target utilisation decides how far the cluster shrinks, and from where and how far it grows', () => {
  const neededAt = (loads: readonly SizingLoad[]): number[] =>
    [25, undefined, 75].map((targetUtilizationPercent) => after(HOUR_MS, loads, { targetUtilizationPercent }).needed)
  assert.deepEqual(neededAt(times(48, { ...IDLE, busyShare: 0.125 })), [24, 12, 8])
  assert.deepEqual(
    neededAt([{ ...OVERLOADED, busyShare: 0.75 }, ...times(7, { ...IDLE, busyShare: 0.75 })]),
    [24, 12, 8],
  )
})

test('a shrink that failed under one target is tried again under another', () => {
  const failed = { servers: 9, busy: 6, fill: 0, cause: 'load' } as const
  const input = { ...QUIET, nowMs: 0, size: 12, loads: times(12, { ...IDLE, busyShare: 0.5 }) }
  assert.equal(planSize({ failed }, input).memory.failed, failed)
  assert.equal(planSize({ failed }, { ...input, targetUtilizationPercent: 75 }).memory.failed, undefined)
})
