import assert from 'node:assert/strict'
import { appendFileSync, existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { type CampaignPicture, type Case, runScenario, type Scenario, scenarioOf, verifyRun } from '../../lab/index.ts'
import { yieldMacrotask } from '../../platform/world/node/index.ts'
import { runCommandLine } from '../dispatch.ts'
import { type FailedSeed, startCampaign, traceHashOf } from './lab-campaign.ts'
import { createReportWriter } from './campaign-report.ts'
import { createReproducerWriter } from './save-reproducers.ts'
import { appendResults, readResults, resultsSoFar } from './lab-results.ts'
import type { Output } from '../output.ts'

const directory = mkdtempSync(join(tmpdir(), 'skein-campaign-'))
after(() => rmSync(directory, { recursive: true }))

/** With this seed the key-value scenario has a cluster of one server, which is the quickest to run. */
const SEED = 6

function recording(out: string[], told: string[]): (json: boolean) => Output {
  return (json) => ({
    json,
    colour: false,
    terminal: false,
    columns: undefined,
    print: (line) => void out.push(line),
    raw: () => assert.fail('no bytes are expected'),
    object: (value) => void out.push(JSON.stringify(value)),
    progress: (line) => void told.push(line),
  })
}

test('a campaign runs its seeds in threads, and prints a one-line JSON summary', async () => {
  const out: string[] = []
  const told: string[] = []
  const results = join(directory, 'results')
  const part = ['--seeds', '2', '--shard', '0/2', '--results', results, '--keep', '--out', directory]
  const args = ['lab', 'run', '--scenario', 'kv', '--seed', String(SEED), ...part, '--json']
  assert.equal(await runCommandLine(args, recording(out, told)), 0, told.join('\n'))
  const [line = '', ...extra] = out
  assert.deepEqual(extra, [])
  const summary = JSON.parse(line) as Record<string, unknown>
  const kv = scenarioOf('kv')
  assert.ok(kv !== undefined)
  const here = await runScenario(kv, kv.draw(SEED), { yieldMacrotask })
  const { runs, failures, traceHash, events, verified } = summary
  assert.deepEqual(
    { runs, failures, traceHash, events, verified },
    { runs: 1, failures: [], traceHash: here.traceHash, events: here.events, verified: 1 },
  )
  assert.ok((summary['simulatedSeconds'] as number) > 10 && (summary['wallSeconds'] as number) > 0)
  // The run was saved as a reproducer although it passed.
  const said: string[] = []
  const kept = join(directory, `kv-${SEED}.json`)
  assert.equal(await runCommandLine(['lab', 'replay', kept], recording(said, told)), 0)
  assert.match(said.join('\n'), /^does not fail, as recorded\n[^]*the run was exactly the same$/)
  // The results that were written on the way give the same summary.
  const merged: string[] = []
  assert.equal(await runCommandLine(['lab', 'merge', results, '--json'], recording(merged, told)), 0)
  const again = JSON.parse(merged[0] ?? '') as Record<string, unknown>
  assert.deepEqual({ ...again, wallSeconds: 0 }, { ...summary, wallSeconds: 0 })
  // Rerunning the command finds nothing left to do.
  const rest: string[] = []
  assert.equal(await runCommandLine(args, recording(rest, told)), 0, told.join('\n'))
  assert.match(told.at(-1) ?? '', /^1 runs are already in .*, and are not repeated/)
  const taken = JSON.parse(rest[0] ?? '') as { readonly wallSeconds: number }
  assert.deepEqual({ ...taken, wallSeconds: 0 }, { ...summary, wallSeconds: 0 })
  const [run] = readResults([results]).outcomes
  assert.ok(
    run !== undefined && Math.round(taken.wallSeconds * 1_000) >= run.wallMs,
    'what it took counts, or it would seem to have been impossibly fast',
  )
  assert.equal(readFileSync(results, 'utf8').split('\n').length, 2)
})

test('result files of several machines merge into one campaign, ignoring a torn last line', async () => {
  const run = { id: 0, verify: false, faults: { crash: 2 }, answered: 5, elections: 1, events: 10, simulatedMs: 1_000 }
  const outcome = { ...run, wallMs: 500, probes: [], problems: [], scenario: 'kv' }
  const [first, second] = ['first', 'second'].map((name) => join(directory, name)) as [string, string]
  const [one, other] = [appendResults(first, 'b'), appendResults(second, 'b')]
  one({ ...outcome, seed: 2, traceHash: 'b' })
  one({ ...outcome, seed: 4, traceHash: 'd' })
  other({ ...outcome, seed: 1, traceHash: 'a' })
  other({ ...outcome, seed: 3, traceHash: 'c', problems: ['equal: not'] })
  other({ scenario: 'kv', seed: 5, problems: ['thread: it died: by itself'] })
  // Both machines have run this seed, and their traces differ.
  other({ ...outcome, seed: 4, traceHash: 'e' })
  appendFileSync(second, 'what a container says besides\n{"skein-run":1,"seed":')
  const { outcomes, failures, wallSeconds } = readResults([first, second])
  assert.deepEqual(
    outcomes.map(({ seed }) => seed),
    [1, 2, 3, 4],
  )
  assert.equal(wallSeconds, 2)
  assert.deepEqual(
    failures.map(({ seed, problems: [problem] }) => `${seed} ${problem}`),
    ['3 equal: not', '5 thread: it died: by itself', '4 deterministic: trace d on one machine, e on another'],
  )
  appendFileSync(second, '\n')
  assert.throws(() => readResults([second]), /second: line 6 has an incomplete run/)
  // A machine crashed mid-line, and appended the next result to the same line.
  const third = join(directory, 'third')
  appendFileSync(third, '{"skein-run":1,"seed":')
  appendResults(third, 'b')({ ...outcome, seed: 7, traceHash: 'g' })
  assert.equal(readResults([third]).outcomes[0]?.seed, 7)
  const wrong = join(directory, 'wrong')
  appendResults(wrong, 'b')({ ...outcome, seed: 8, traceHash: 'h', wallMs: 'long' as never })
  assert.throws(() => readResults([wrong]), /wrong: line 1 is not a run: its wallMs is missing or wrong/)
  const told: string[] = []
  assert.equal(await runCommandLine(['lab', 'merge', join(directory, 'none')], recording([], told)), 3)
})

test('merged failures keep their build id, and mixed builds are rejected', async () => {
  const files = ['old', 'new'].map((name) => join(directory, `${name}.jsonl`)) as [string, string]
  for (const file of files) appendResults(file, `1-${file}`)({ scenario: 'kv', seed: 5, problems: ['thread: it died'] })
  const out: string[] = []
  assert.equal(await runCommandLine(['lab', 'merge', files[0], '--out', directory], recording(out, [])), 1)
  const kept = JSON.parse(readFileSync(join(directory, 'kv-5.json'), 'utf8')) as { build: string }
  assert.equal(kept.build, `1-${files[0]}`)
  assert.throws(() => readResults(files), /old\.jsonl has runs of build 1-.*old\.jsonl, and .*new\.jsonl of 1-/)
  assert.throws(() => resultsSoFar(files[0], 'mine'), /has runs of build 1-.*, but this is mine/)
  const wrong = join(directory, 'letter')
  writeFileSync(wrong, 'Dear all')
  assert.throws(() => resultsSoFar(wrong, 'mine'), /letter has no run in it/)
  assert.deepEqual(resultsSoFar('/dev/null', 'mine'), [])
})

test('a seed that hangs is terminated, and the others still run', async () => {
  const failures: FailedSeed[] = []
  const { done } = startCampaign({
    scenarios: ['kv'],
    firstSeed: SEED,
    from: 0,
    to: 2,
    runLimitMs: 1,
    limitMs: Number.POSITIVE_INFINITY,
    workers: 1,
    verifyAll: false,
    before: [],
    onOutcome() {},
    onFailure: (failed) => void failures.push(failed),
  })
  await done
  assert.deepEqual(
    failures.map(({ seed, problems }) => `${seed} ${problems.join()}`),
    [SEED, SEED + 1].map((seed) => `${seed} hangs: it runs for more than 1 ms`),
  )
})

test('a crashed thread fails only its seed, and all requested seeds run', async () => {
  const failures: FailedSeed[] = []
  const { done } = startCampaign({
    scenarios: ['none', 'nothing'],
    firstSeed: 40,
    from: 0,
    to: 5,
    runLimitMs: 60_000,
    limitMs: Number.POSITIVE_INFINITY,
    workers: 2,
    verifyAll: false,
    before: [],
    onOutcome() {},
    onFailure: (failed) => void failures.push(failed),
  })
  const campaign = await done
  assert.deepEqual(failures.map(({ scenario, seed }) => `${scenario} ${seed}`).sort(), [
    'none 40',
    'none 41',
    'none 42',
    'nothing 1000040',
    'nothing 1000041',
  ])
  assert.match(failures[0]?.problems[0] ?? '', /thread: it died: .*no scenario "no/)
  assert.deepEqual([campaign.outcomes, traceHashOf(campaign.outcomes).length], [[], 16])
})

test('if time bounds a campaign, each scenario gets the same number of seeds', async (t) => {
  let nowMs = 0
  t.mock.method(performance, 'now', () => nowMs)
  const seeds: Record<string, number> = {}
  const { done } = startCampaign({
    scenarios: ['one', 'two', 'three'],
    firstSeed: 2,
    from: 0,
    to: Number.POSITIVE_INFINITY,
    runLimitMs: 60_000,
    limitMs: 100_000,
    workers: 1,
    verifyAll: false,
    before: [],
    onOutcome() {},
    // These scenarios do not exist, so each run crashes its thread. Each then advances the clock by ten seconds.
    onFailure({ scenario }) {
      seeds[scenario] = (seeds[scenario] ?? 0) + 1
      nowMs += 10_000
    },
  })
  await done
  assert.deepEqual(seeds, { one: 3, two: 3, three: 3 })
})

test('unwritable output files are reported before the campaign starts, not as a failed seed', async () => {
  const taken = join(directory, 'taken')
  appendFileSync(taken, '')
  for (const option of ['--out', '--results']) {
    const [out, told]: [string[], string[]] = [[], []]
    const location = option === '--out' ? taken : join(taken, 'results')
    assert.equal(await runCommandLine(['lab', 'run', '--seeds', '1', option, location], recording(out, told)), 3)
    assert.deepEqual([out, told.length], [[], 1])
    assert.match(told[0] ?? '', /cannot be written, because there is a file in the place of a directory/)
  }
})

/** Writes to /dev/full always fail with ENOSPC. Not every system has it. */
const skip = existsSync('/dev/full') ? false : 'there is no /dev/full'

test('a full disk stops the campaign, with the results so far and how to resume', { skip }, async () => {
  const [out, told]: [string[], string[]] = [[], []]
  const args = ['lab', 'run', '--scenario', 'kv', '--seed', String(SEED), '--seeds', '3', '--workers', '1']
  assert.equal(await runCommandLine([...args, '--results', '/dev/full', '--json'], recording(out, told)), 3)
  assert.equal((JSON.parse(out[0] ?? '') as { runs: number }).runs, 1)
  assert.match(
    told.at(-1) ?? '',
    /"code":"disk-full","message":"\/dev\/full cannot be written[^]*the same command again/,
  )
})

test('a failure whose reproducer cannot be saved is reported with its seed and the reason', () => {
  const told: string[] = []
  const keep = createReproducerWriter({ progress: (line) => void told.push(line) }, '/dev/null/failures')
  const failed = { scenario: 'kv', seed: 7, problems: ['equal: not'] }
  for (const again of [keep(failed), keep(failed)]) assert.match(again, /lab run --scenario kv --seed 7 --seeds 1$/)
  assert.equal(told.length, 1)
  assert.match(told[0] ?? '', /failures.*cannot be written/)
})

test('a nondeterministic run is reported with the point of divergence', async () => {
  let runs = 0
  const given: Case = { seed: 1, plan: [], workload: { servers: 1, clients: 1, durationMs: 1 } }
  const drifting: Scenario = {
    name: 'drifting',
    summary: '',
    draw: () => given,
    run(_given, { onEvent }) {
      runs++
      for (const subject of [1, 2, runs > 3 ? 4 : 3]) onEvent?.({ subject } as never)
      return Promise.resolve({
        traceHash: `trace ${runs}`,
        problems: [],
        operations: [],
        faults: {},
        tally: {},
        answered: 1,
        engine: 'memory',
        elections: 0,
        events: 3,
        simulatedMs: 1,
      })
    },
  }
  const first = await runScenario(drifting, given, {})
  const difference = await verifyRun(drifting, given, first.traceHash, {})
  assert.match(difference ?? '', /trace trace 1, then trace 2; event 2: \{"subject":3\} and \{"subject":4\}/)
  const silent = { ...drifting, run: async () => ({ ...(await drifting.run(given, {})), answered: 0 }) }
  assert.match((await runScenario(silent, given, {})).problems[0] ?? '', /proves nothing/)
})

test('invalid campaign options are rejected', async () => {
  for (const args of [
    ['--scenario', 'chaos'],
    ['--seeds', '0'],
    ['--duration', '-1m'],
    ['--shard', '2/2'],
    ['--duration', '1m', '--shard', '0/2'],
    ['x'],
  ]) {
    const told: string[] = []
    assert.equal(await runCommandLine(['lab', 'run', ...args], recording([], told)), 3, args.join(' '))
  }
})

test('an interrupted campaign says so and exits with a non-zero code', async () => {
  const out: string[] = []
  const args = ['lab', 'run', '--scenario', 'kv', '--seed', String(SEED), '--seeds', '500', '--workers', '1']
  const ended = runCommandLine(args, recording(out, []))
  while (process.listenerCount('SIGINT') === 0) await new Promise((resolve) => setTimeout(resolve, 1))
  process.emit('SIGINT', 'SIGINT')
  // If no run had ended by then, the exit code is 1.
  assert.equal(await ended, out[0]?.includes('after 0') === true ? 1 : 130)
  assert.match(out[0] ?? '', /^interrupted after \d{1,2} of 500 runs in \d+ s, none failed$/)
})

test('thousands of runs are one small page, with failures of each kind', () => {
  const faults = { crash: 2, isolate: 4, 'slow-disk': 1, 'repeated-messages': 3, 'clock-drift': 1 }
  const counted = { answered: 2_000, elections: 3, events: 50_000, simulatedMs: 13_000 }
  const ran = { id: 0, verify: false, faults, traceHash: 'a', wallMs: 500, probes: [], ...counted }
  const outcomes = Array.from({ length: 5_000 }, (_, seed) => ({
    ...ran,
    scenario: seed % 2 === 0 ? 'kv' : 'lock',
    seed,
    problems: seed % 10 === 0 ? [`linearizable: ${'x'.repeat(5_000)}`] : seed === 4_999 ? ['equal: </script>'] : [],
  }))
  const failures = outcomes.filter(({ problems }) => problems.length > 0)
  const told: string[] = []
  const drawer = createReportWriter({ progress: (line) => void told.push(line) }, directory, 'b')
  assert.equal(failures.filter(drawer.wants).length, 3, 'two of one kind, and one of the other')
  drawer.finish({ outcomes, failures, wallSeconds: 100 }, ({ seed }) => `replay ${seed}`)
  assert.match(told.join(), /campaign\.html shows all runs on one page$/)
  const page = readFileSync(join(directory, 'campaign.html'), 'utf8')
  assert.ok(page.length < 500_000, `${page.length} bytes`)
  const [, data = ''] = /id="run">(.*?)<\/script>/s.exec(page) ?? []
  const shown = JSON.parse(data) as CampaignPicture
  assert.deepEqual([shown.runs, shown.failed, shown.failures.length], [5_000, 501, 51])
  assert.deepEqual(shown.failures.at(-1)?.problems, ['equal: </script>'])
  assert.deepEqual(shown.checks, [
    ['linearizable', 500],
    ['equal', 1],
  ])
  assert.deepEqual(
    shown.scenarios.map(({ name, seeds, failed }) => [name, seeds.length, failed.length]),
    [
      ['kv', 2_500, 500],
      ['lock', 2_500, 1],
    ],
  )
})
