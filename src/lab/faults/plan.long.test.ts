import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { yieldMacrotask } from '../../platform/world/node/index.ts'
import { drawPlan, FAULT_KINDS, type FaultPlan, parsePlan, scenarioOf } from '../index.ts'
import { KINDS } from './kinds.ts'

const SHAPE = { servers: 5, fromMs: 1_000, untilMs: 9_000 }

test('a plan is determined by its seed and round-trips through JSON', () => {
  const seen = new Set<string>()
  let quiet = 0
  let aimed = 0
  for (let seed = 0; seed < 100; seed++) {
    const options = { seed, ...SHAPE, aimed: 0.5 }
    const others = drawPlan(options)
    const plan = drawPlan({ ...options, changesMs: [300, 900] })
    const all = new Set(plan.map((fault) => JSON.stringify(fault)))
    const missing = others.filter((fault) => !all.has(JSON.stringify(fault)))
    assert.deepEqual(missing, [], 'changes of the membership take the place of nothing else')
    aimed += others.filter(({ when }) => when !== undefined).length / others.length
    assert.deepEqual(others, drawPlan(options))
    const again = parsePlan(JSON.parse(JSON.stringify(plan)))
    assert.ok(again.ok)
    assert.deepEqual(again.value, plan)
    for (const [i, fault] of plan.entries()) {
      seen.add(fault.kind)
      assert.ok(fault.atMs >= SHAPE.fromMs && fault.atMs < SHAPE.untilMs, `seed ${seed}: ${JSON.stringify(fault)}`)
      assert.ok((plan[i - 1]?.atMs ?? 0) <= fault.atMs)
    }
    // Most seeds leave some kinds out.
    if (new Set(plan.map(({ kind }) => kind)).size < FAULT_KINDS.length) quiet++
  }
  // Kinds of weight 0 appear only in explicit plans.
  const drawn = FAULT_KINDS.filter((kind) => KINDS[kind].weight > 0)
  assert.deepEqual([...seen].sort(), drawn.sort())
  assert.ok(quiet > 90)
  assert.ok(aimed > 40 && aimed < 60, `${aimed} of 100 wait for a moment`)
})

test('an invalid plan is rejected with a reason', () => {
  const cases: readonly [unknown, RegExp][] = [
    [{}, /not a list/],
    [[1], /fault 0 is not an object/],
    [[{ kind: 'flood', atMs: 1, params: {} }], /an unknown kind: "flood"/],
    [[{ kind: 'stop', atMs: -1, params: {} }], /no time atMs/],
    [[{ kind: 'stop', atMs: 1, untilMs: 'x', params: {} }], /untilMs of fault 0/],
    [[{ kind: 'stop', atMs: 1 }], /no params/],
    [[{ kind: 'stop', atMs: 1, when: 'late', params: { target: 1 } }], /when of fault 0: it is not an object/],
    [[{ kind: 'stop', atMs: 1, when: { moment: 'dawn', afterMs: 0 }, params: { target: 1 } }], /moment must be one of/],
    [[{ kind: 'stop', atMs: 1, params: {} }], /fault 0 is not a valid stop: target must be the index of a server/],
    [[{ kind: 'stop', atMs: 1, params: { target: 'S1' } }], /target must be .*, not "S1"/],
    [[{ kind: 'stop', atMs: 1, params: { target: 1, hard: true } }], /there is no "hard"/],
    [[{ kind: 'crash', atMs: 1, params: { targets: [], keepWrites: true, silent: true } }], /a list of 1 to 100/],
    [[{ kind: 'slow-disk', atMs: 1, params: { target: 0, factor: NaN } }], /factor must be a number from 1/],
    [[{ kind: 'full-disk', atMs: 1, params: { targets: [0], spareBytes: 0.5 } }], /spareBytes must be a whole number/],
  ]
  for (const [json, why] of cases) {
    const parsed = parsePlan(json)
    assert.ok(!parsed.ok)
    assert.match(parsed.error.message, why)
  }
})

test('docs/internals/faults.md has every kind, with every parameter', () => {
  const page = readFileSync(new URL('../../../../docs/internals/faults.md', import.meta.url), 'utf8')
  for (const kind of FAULT_KINDS) {
    const row = page.split('\n').find((line) => line.startsWith(`- \`${kind}\``))
    assert.ok(row !== undefined, `there is no row for ${kind}`)
    for (const field of Object.keys(KINDS[kind].fields)) assert.ok(row.includes(`\`${field}\``), `${kind}: ${field}`)
  }
  const rows = page.split('\n').filter((line) => line.startsWith('- `'))
  assert.equal(rows.length, FAULT_KINDS.length, 'a row for what is no kind')
})

test('an explicit plan is executed, and removing a fault changes nothing before its time', async () => {
  const plan: FaultPlan = [
    { kind: 'crash', atMs: 1_500, untilMs: 1_900, params: { targets: ['leader'], keepWrites: false, silent: false } },
    { kind: 'isolate', atMs: 2_200, untilMs: 2_800, params: { targets: [0, 1], direction: 'both', mode: 'hold' } },
    { kind: 'stop', atMs: 2_300, untilMs: 2_600, params: { target: 2 } },
  ]
  const kv = scenarioOf('kv')
  assert.ok(kv !== undefined)
  const traceOf = async (given: FaultPlan): Promise<{ events: string[]; faults: unknown; problems: unknown }> => {
    const events: string[] = []
    const drawn = kv.draw(5, { servers: 3, clients: 2, durationMs: 3_000 })
    const onEvent = (event: object): void => void events.push(JSON.stringify(event))
    const run = await kv.run({ ...drawn, plan: given }, { yieldMacrotask, onEvent })
    return { events, faults: run.faults, problems: run.problems }
  }
  const whole = await traceOf(plan)
  assert.deepEqual([whole.faults, whole.problems], [{ crash: 1, isolate: 1, stop: 1 }, []])
  const part = await traceOf(plan.slice(0, 1))
  assert.deepEqual(part.faults, { crash: 1 })
  const differsAt = whole.events.findIndex((event, i) => event !== part.events[i])
  const { atMs } = JSON.parse(whole.events[differsAt] ?? '{}') as { atMs: number }
  assert.equal(atMs, 2_200)
})
