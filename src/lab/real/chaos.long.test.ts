import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { checkHistory } from '../checkers/index.ts'
import { listening, runOn } from './chaos.ts'
import { type ChaosResult, CLI, drawPlan, runIsolated, startChaos, type TargetName } from './index.ts'
import { whyNoHosts } from './isolation.ts'
import { readReply } from './resp.ts'
import { openLoopbackTestbed } from './testbed.ts'

const directory = mkdtempSync(join(tmpdir(), 'skein-chaos-test-'))
after(() => rmSync(directory, { recursive: true, force: true }))

/** Returns why the test is skipped, or false if the program is installed. In CI every program must be. */
function missing(program: string): string | false {
  try {
    execFileSync(program, ['--version'], { stdio: 'ignore' })
    return false
  } catch {
    if (process.env['CI'] === 'true')
      throw new Error(`${program} is not installed, and CI=true: .ci/install must install it`)
    return `${program} is not installed`
  }
}

async function chaos(target: TargetName, durationMs: number): Promise<ChaosResult> {
  const said: string[] = []
  const servers = target === 'redis-lock' ? 1 : 3
  const { done } = startChaos({
    target,
    servers,
    durationMs,
    clients: 6,
    seed: 4,
    directory: join(directory, target),
    onProgress: (line) => said.push(line),
  })
  const result = await done
  assert.ok(result.answered > 0, `nobody was answered: ${said.join('; ')}`)
  assert.deepEqual([result.deaths, result.failures], [0, []])
  const again = checkHistory(readFileSync(result.history, 'utf8'), { format: 'skein', model: 'cas-register' })
  assert.equal(again.ok && again.value.verdict, result.verdict, 'lab check says of the file what the run said')
  const page = readFileSync(result.report, 'utf8')
  assert.match(page, /<svg[^]*<path[^]*<\/svg>/)
  assert.doesNotMatch(page, /NaN|undefined|https?:/)
  return result
}

test('Skein under chaos is linearizable', async () => {
  const { verdict, faults, explanation, history } = await chaos('skein', 6_000)
  assert.deepEqual([verdict, explanation], ['yes', []])
  assert.match(readFileSync(history, 'utf8'), /"type":"ok","f":"cas".*"value":false/, 'refusals are checked too')
  assert.ok(faults.length > 0)
})

test('etcd under chaos is linearizable', { skip: missing('etcd') }, async () => {
  const { verdict, explanation } = await chaos('etcd', 6_000)
  assert.deepEqual([verdict, explanation], ['yes', []])
})

test(
  'a naive Redis lock violates mutual exclusion and loses an increment',
  { skip: missing('redis-server') },
  async () => {
    const { verdict, explanation, lines } = await chaos('redis-lock', 5_000)
    assert.equal(verdict, 'no')
    assert.ok(lines.length > 0 && explanation.length > 1)
  },
)

test('Skein on hosts of its own is linearizable', { skip: whyNoHosts()?.message ?? false }, async () => {
  const flags = ['--netns', '--duration', '6s', '--clients', '4', '--out', join(directory, 'hosts')]
  assert.equal(await runIsolated([CLI, 'lab', 'chaos', ...flags]), 0)
})

test('a server that crashes or never recovers fails the run, although its history is linearizable', async (t) => {
  const base = { target: 'skein', servers: 1, clients: 1, directory: join(directory, 'broken') } as const
  const testbed = await openLoopbackTestbed(base)
  t.after(async () => testbed.close())
  const [server] = testbed.processes
  assert.ok(server !== undefined)
  server.start()
  await listening('skein', testbed)
  process.kill(server.pid as number, 'SIGKILL')
  while (server.isUp) await new Promise(setImmediate)
  server.start([process.execPath, '-e', 'setInterval(() => {}, 1000)'])
  const options = { ...base, seed: 1, durationMs: 100, recoveryLimitMs: 500, onProgress() {} }
  const { verdict, failures } = await runOn(testbed, options, new AbortController().signal)
  assert.notEqual(verdict, 'no')
  assert.deepEqual(failures.toSorted(), [
    'S1 did not recover within 0.5 s after all faults were healed',
    'S1 exited unexpectedly with SIGKILL',
    'no request succeeded within 0.5 s after all faults were healed',
  ])
})

test('a run stopped early checks its partial history and leaves no process', async () => {
  let stop = (): void => undefined
  const run = startChaos({
    target: 'skein',
    servers: 3,
    durationMs: 600_000,
    clients: 2,
    seed: 1,
    directory: join(directory, 'early'),
    onProgress: () => stop(),
  })
  ;({ stop } = run)
  const result = await run.done
  assert.ok(result.seconds < 600 && existsSync(result.report))
})

test('the lock check fails two increments from one value, and passes sequential ones', () => {
  const event = (process: number, type: string, from: string | null, to: string): string =>
    JSON.stringify({ process, type, f: 'cas', key: 'counter0', value: [from, to], time: 0 })
  const check = (...events: readonly string[]): string | false => {
    const found = checkHistory(events.join('\n'), { format: 'skein', model: 'cas-register' })
    return found.ok && found.value.verdict
  }
  const [a, b] = [event(0, 'invoke', null, '1'), event(1, 'invoke', null, '1')]
  assert.equal(check(a, b, event(0, 'ok', null, '1'), event(1, 'ok', null, '1')), 'no')
  assert.equal(check(a, b, event(0, 'ok', null, '1'), event(1, 'info', null, '1')), 'yes')
  assert.equal(check(a, event(0, 'ok', null, '1'), event(1, 'invoke', '1', '2'), event(1, 'ok', '1', '2')), 'yes')
})

test('a plan depends only on its seed, and heals all faults before the run ends', () => {
  const shape = { servers: ['S1', 'S2', 'S3'], singleLinks: true, clients: 4 }
  const plans = Array.from({ length: 50 }, (_, seed) => drawPlan(seed, shape, 60_000))
  assert.deepEqual(drawPlan(7, shape, 60_000), plans[7])
  assert.notDeepEqual(plans[7], plans[8])
  const kinds = new Set(
    plans.flat().map(({ fault }) => ('effect' in fault ? `${fault.type} ${fault.effect.type}` : fault.type)),
  )
  assert.equal(kinds.size, 3 + 3 * 5, [...kinds].join())
  for (const { atMs, forMs } of plans.flat()) assert.ok(atMs > 0 && atMs + forMs <= 52_000)
  const alone = drawPlan(3, { servers: ['S1'], singleLinks: false, clients: 4 }, 60_000)
  assert.ok(alone.every(({ fault }) => fault.type !== 'link' && fault.type !== 'member'))
})

test('Redis replies parse at any chunk boundary, and malformed ones are rejected', () => {
  const whole = Buffer.from('+OK\r\n:-3\r\n$2\r\nhi\r\n$-1\r\n-ERR no\r\n')
  const found = []
  for (let at = 0; at < whole.length;) {
    const one = readReply(whole, at)
    assert.ok(one !== undefined)
    for (let cut = at; cut < one.end; cut++) assert.equal(readReply(whole.subarray(0, cut), at), undefined)
    found.push(one.reply)
    at = one.end
  }
  assert.deepEqual(found, ['OK', -3, 'hi', null, { error: 'ERR no' }])
  assert.throws(() => readReply(Buffer.from('?what\r\n')))
  assert.throws(() => readReply(Buffer.from('$-5\r\n')))
})
