/** What seeds of `mixed` draw, and how a run is shown, saved and shrunk. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { refuse } from '../../../platform/base/index.ts'
import { yieldMacrotask } from '../../../platform/world/node/index.ts'
import type { Case } from '../../index.ts'
import { causeOf, createFilm, formatReproducer, pairCoverageOf, parseReproducer, shrink } from '../../index.ts'
import { inPart } from '../../problems.ts'
import { DAY_MS } from '../s3-lifecycle.ts'
import { drawMixedWith } from './draw.ts'
import { COMPACT } from './operator-compaction.ts'
import type { MixedOperator, OperatorStage } from './operator.ts'
import { overlapsOf } from './pairs.ts'
import { MIXED, serverOptionsOf } from './scenario.ts'
import { OPERATORS } from './operators.ts'
import type { MixedWorkload } from './workload.ts'
import { WORKLOADS } from './workloads.ts'

const saved = (given: Case): string =>
  formatReproducer({ build: 'test', scenario: MIXED.name, given, problem: '', traceHash: undefined })

// Whether a drawn pair also overlaps is known only from its run, and shown by a campaign.
test('each cycle of seeds draws every possible pair, and no impossible one', () => {
  const cycle = OPERATORS.length * Math.ceil(WORKLOADS.length / 2)
  for (const first of [0, cycle, 9_999_999 * cycle]) {
    const drawn = Array.from({ length: cycle }, (_, i) => {
      const { workloads, operators } = MIXED.draw(first + i).workload.mix ?? assert.fail()
      return { overlaps: workloads.flatMap((workload) => operators.map((operator) => `${workload}+${operator}`)) }
    })
    for (const { workload, operator, runs, impossible } of pairCoverageOf(drawn))
      assert.equal(runs > 0, impossible === undefined, `${workload} with ${operator}: ${runs} seeds from ${first}`)
  }
})

test('a new workload or operator changes no case whose parts are named', (t) => {
  const seeds = Array.from({ length: 50 }, (_, i) => i + 1)
  const parts = { workloads: ['config', 'lease'], operators: ['undo', 'drain'] }
  const named = (): readonly Case[] => seeds.map((seed) => drawMixedWith(seed, parts))
  const drawn = (): readonly Case[] => seeds.map((seed) => MIXED.draw(seed))
  const before = { named: named(), drawn: drawn() }
  const [workloads, operators] = [WORKLOADS as MixedWorkload[], OPERATORS as MixedOperator[]]
  workloads.unshift({ name: 'new', start: () => assert.fail() })
  operators.unshift({ name: 'new', start: () => assert.fail() })
  t.after(() => void [workloads.shift(), operators.shift()])
  assert.deepEqual(named(), before.named)
  assert.notDeepEqual(drawn(), before.drawn)
})

test('servers get the options that a workload draws for each seed', () => {
  assert.equal(serverOptionsOf({ workloads: ['objects'], operators: [] }, 1).tuning?.files?.dayMs, DAY_MS)
})

test('an operator whose commands are all refused overlaps nothing, and fails the run', async (t) => {
  const refused = { title: 'compact', run: async () => refuse('compacted', 'too late'), allows: () => true }
  t.mock.method(COMPACT, 'start', ({ perform }: OperatorStage) => ({ act: async () => void (await perform(refused)) }))
  const mix = { workloads: ['counter'], operators: ['compact'], sharesDefault: true }
  const given = { ...MIXED.draw(1, { mix, servers: 3, dataServers: 0, clients: 1, durationMs: 3_000 }), plan: [] }
  const { problems, overlaps } = await MIXED.run(given, { yieldMacrotask })
  assert.deepEqual([problems.map(causeOf), overlaps], [['coverage [compact]'], []])
})

test('a pair counts only if a command ran between the workload’s first and last operation', () => {
  const during = (name: string, fromMs: number, toMs: number) => ({ name, spans: [{ fromMs, toMs }] })
  const workloads = [during('bank', 10, 20), during('set', 10, 40), { name: 'queue', spans: [] }]
  assert.deepEqual(overlapsOf(workloads, [during('undo', 30, 31), during('drain', 0, 5)]), ['set+undo'])
  assert.deepEqual(pairCoverageOf([{}]), [])
})

test('a saved mix is read back, and an edited one is validated', () => {
  const given = MIXED.draw(1, { mix: { workloads: ['bank'], operators: ['undo'], release: '0.4.0' } })
  const read = parseReproducer(saved(given))
  assert.deepEqual(read.ok && read.value.given, given)
  for (const [right, wrong, field] of [
    ['"bank"', '"bnak"', 'workloads'],
    ['["undo"]', '7', 'operators'],
    ['0.4.0', '9', 'release'],
  ] as const) {
    const edited = parseReproducer(saved(given).replace(right, wrong))
    assert.match(edited.ok ? '' : edited.error.message, new RegExp(`workload.mix.${field} must be`))
  }
})

test('the shrinker first drops whole operators and workloads, then the settings', async () => {
  const mix = { workloads: ['bank', 'queue', 'set'], operators: ['auth', 'undo'], hasUsers: true, retentionMs: 3_000 }
  const given = MIXED.draw(1, { mix })
  const tried: Case[] = []
  const small = await shrink(given, [], {
    async attempt(smaller) {
      tried.push(smaller)
      const { workloads, operators, retentionMs } = smaller.workload.mix ?? assert.fail()
      return workloads.includes('queue') && operators.includes('undo') && retentionMs !== undefined ? [] : undefined
    },
    isOver: () => false,
    onProgress() {},
  })
  assert.deepEqual(small.workload.mix, { workloads: ['queue'], operators: ['undo'], retentionMs: 3_000 })
  const firstShorter = tried.find(({ workload }) => workload.durationMs < given.workload.durationMs)
  assert.deepEqual(firstShorter?.workload.mix, small.workload.mix)
})

test('the same check in another workload is another cause', () => {
  const problem = 'linearizable: no: [1, 2] is out of order'
  const causes = [problem, inPart('register', problem), inPart('wide', problem)].map(causeOf)
  assert.deepEqual(causes, ['linearizable', 'linearizable [register]', 'linearizable [wide]'])
})

test('an undo beside a live writer passes, and shows its steps on the timeline', async () => {
  const mix = { workloads: ['config'], operators: ['undo'], sharesDefault: true }
  const given = { ...MIXED.draw(1, { mix, servers: 3, dataServers: 0, clients: 1, durationMs: 7_000 }), plan: [] }
  const film = createFilm()
  const run = await MIXED.run(given, { yieldMacrotask, onlooker: film.onlooker })
  assert.deepEqual([run.problems, run.overlaps], [[], ['config+undo']])
  assert.ok((run.tally['undo done'] ?? 0) >= 2)
  const { lanes, operations } = film.develop({ build: 'test', scenario: MIXED.name, given }, run)
  const textsIn = (name: string): string[] =>
    operations.filter(({ lane }) => lanes[lane] === name).map(({ text }) => text)
  assert.match(textsIn('$ undo')[0] ?? '', /^skein undo --prefix config\/ --to/)
  assert.ok(textsIn('undo').includes('KV/Range → ok'), textsIn('undo').join('\n'))

  film.onlooker.problem('watch: it ended')
  const failed = { ...run, problems: [inPart('wide', 'watch: it ended')] }
  const { problems, endMs } = film.develop({ build: 'test', scenario: MIXED.name, given }, failed)
  assert.equal(problems[0]?.atMs, endMs)
})
