import assert from 'node:assert/strict'
import { once } from 'node:events'
import { existsSync, readFileSync, readdirSync } from 'node:fs'
import { after, test } from 'node:test'
import { setTimeout } from 'node:timers/promises'
import { startSkein, temporaryDirectory } from '../cli.testkit.ts'
import { EXTENDED_ONLY } from '../../../test/support/extended-checks.testkit.ts'

// The demo gets a temporary directory of its own, so that files which it leaves behind are noticed.
const temporary = temporaryDirectory()
const env = { TMPDIR: temporary.path }
after(() => temporary.remove())
const SLOW = { skip: EXTENDED_ONLY }

test('the default demo kills three of five servers, loses no write and leaves no files', async () => {
  const steps = await runDemo()
  const fact = (name: string): unknown => steps.find((step) => name in step)?.[name]
  assert.equal(fact('agreedBy'), 5)
  assert.equal(fact('quorum'), 3)
  assert.equal((fact('killed') as string[]).length, 2)
  assert.equal(fact('refused'), 'no-leader')
  assert.equal(fact('serializable'), '80')
  assert.equal(fact('keys'), 21)
})

/** Runs a demo to completion, and returns its JSON output for each step. */
async function runDemo(...body: readonly string[]): Promise<readonly Record<string, unknown>[]> {
  const running = startSkein(['demo', ...body, '--json'], { env })
  // Each step of the demo has a limit of its own. Together they may take longer than any other command.
  await once(running.child, 'close')
  assert.equal(running.child.exitCode, 0, running.stderr())
  const steps = running
    .stdout()
    .trimEnd()
    .split('\n')
    .map((line) => JSON.parse(line) as Record<string, unknown>)
  assert.equal(steps.at(-1)?.['event'], 'done')
  assert.deepEqual(readdirSync(temporary.path), [])
  return steps
}

test('a cluster grows from three to six servers and loses one, without losing a write', SLOW, async () => {
  const steps = await runDemo('grow')
  const spread = steps.find((step) => 'joined' in step)
  assert.deepEqual(spread?.['joined'], ['S4', 'S5', 'S6'])
  const leads = Object.values(spread['leads'] as Readonly<Record<string, readonly string[]>>)
  assert.deepEqual(
    leads.map(({ length }) => length),
    [1, 1, 1, 1, 1, 1],
  )
  const healed = steps.find((step) => 'killed' in step)
  assert.ok(healed)
  assert.ok((healed['replicas'] as readonly string[]).length >= 2)
  const last = steps.find((step) => 'acknowledged' in step)
  assert.ok(Number(last?.['acknowledged']) > 0)
})

test('during a partition both sides write to an available space, and one side to a strong space', SLOW, async () => {
  const steps = await runDemo('cap')
  const cut = steps.find((step) => 'refused' in step)
  assert.equal(cut?.['refused'], 'no-leader')
  assert.deepEqual(cut['carts'], [['book', 'pen'], ['lamp']])
  const healed = steps.find((step) => 'agreed' in step)
  assert.deepEqual(healed?.['agreed'], [['lamp', 'pen'], ['ring at S3', 'ring at S1'], 12])
})

test('a sharded space exceeds the per-server quota and survives the loss of a server', SLOW, async () => {
  const steps = await runDemo('wide')
  const made = steps.find((step) => 'most' in step)
  assert.ok(Number(made?.['most']) < Number(made?.['shards']))
  const filled = steps.find((step) => 'quotaBytes' in step)
  assert.ok(Number(filled?.['sizeBytes']) >= 4 * Number(filled?.['quotaBytes']))
  assert.equal(steps.find((step) => 'found' in step)?.['found'], filled?.['keys'])
  assert.equal(steps.find((step) => 'matches' in step)?.['matches'], 6)
})

test('two offline phones edit a note, and show both values after syncing', SLOW, async () => {
  const steps = await runDemo('train')
  const inside = steps.find((step) => 'inTunnel' in step)
  assert.deepEqual(inside?.['inTunnel'], [['Soup at eight'], ['Pizza at nine']])
  assert.deepEqual(inside['unsent'], [2, 2])
  assert.equal(steps.find((step) => 'outside' in step)?.['coffees'], 3)
  assert.deepEqual(steps.find((step) => 'decided' in step)?.['decided'], [['Soup at nine'], ['Soup at nine']])
})

test('two clusters converge through a carrier that loses, damages and repeats files', SLOW, async () => {
  const steps = await runDemo('mars')
  assert.deepEqual(steps.find((step) => 'apart' in step)?.['apart'], ['seeds,water: 11', ': 12'])
  assert.equal(steps.find((step) => 'agreed' in step)?.['agreed'], 'seeds: 13')
})

test('Ctrl-C stops the demo and leaves no files', async () => {
  const running = startSkein(['demo'], { env, detached: true })
  await running.line(/leads/)
  process.kill(-running.pid, 'SIGINT')
  assert.equal((await running.ended()).code, 130)
  assert.deepEqual(readdirSync(temporary.path), [])
})

test(
  'Ctrl-C is reported as the cause even if the servers exit before the demo sees the signal',
  { skip: !existsSync('/proc/self/stat') && 'this test needs /proc' },
  async () => {
    const running = startSkein(['demo'], { env, detached: true })
    await running.line(/leads/)
    process.kill(running.pid, 'SIGSTOP')
    assert.equal(runningChildren(running.pid), 5)
    process.kill(-running.pid, 'SIGINT')
    while (runningChildren(running.pid) > 0) await setTimeout(20)
    process.kill(running.pid, 'SIGCONT')
    assert.equal((await running.ended()).code, 130)
    assert.deepEqual(readdirSync(temporary.path), [])
  },
)

/** Counts running child processes, excluding zombies, which a stopped parent cannot reap. */
function runningChildren(parent: number): number {
  const states = readdirSync('/proc').map((name) => /\) (\S) (\d+)/.exec(statOf(name)))
  return states.filter((found) => found?.[2] === String(parent) && found[1] !== 'Z').length
}

/** Reads a process's /proc stat file. The process may have exited meanwhile. */
function statOf(name: string): string {
  try {
    return readFileSync(`/proc/${name}/stat`, 'utf8')
  } catch {
    return ''
  }
}
