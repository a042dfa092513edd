/** The expected output of each example, and a runner for examples. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { join } from 'node:path'
import { freePorts } from '../../src/platform/world/node/index.ts'
import { repository } from '../architecture/sources.ts'

const GIVE_UP_MS = 240_000
/** A search through seeds takes minutes of CPU time, and shares the cores with other tests. */
const LAB_GIVE_UP_MS = 840_000

type Shown = (lines: readonly string[]) => void

/** A lab example must find its bug, print a seed that reproduces it, and pass once the bug is fixed. */
function showsBoth(wrong: RegExp): Shown {
  return (lines) => {
    assert.match(lines[0] ?? '', wrong)
    assert.match(lines.at(-2) ?? '', /with seed \d+; again, alone: SKEIN_SEED=\d+ node /)
    assert.match(lines.at(-1) ?? '', /^right: .* with \d+ seeds$/)
  }
}

export const EXAMPLES: Readonly<Record<string, Shown>> = {
  'cron-once'(lines) {
    const [, reports, ticks] = /^(\d+) reports, (\d+) ticks$/.exec(lines.at(-1) ?? '') ?? []
    assert.equal(reports, ticks, 'each tick fires once')
    assert.ok(Number(ticks) >= 3)
    assert.equal(lines.length - 1, Number(ticks))
  },
  'leader-election'(lines) {
    const tokens = lines.slice(0, -1).map((line) => Number(/leads, with token (\d+)$/.exec(line)?.[1]))
    assert.equal(tokens.length, 3)
    assert.deepEqual(
      tokens,
      tokens.toSorted((a, b) => a - b),
    )
  },
  'live-config'(lines) {
    for (const name of ['ann', 'bob']) {
      const own = lines.filter((line) => line.startsWith(name))
      assert.equal(own.at(-1), `${name} goes on with welcome, 30`)
    }
  },
  'service-discovery'(lines) {
    assert.deepEqual(
      lines.map((line) => line.slice('mail is at: '.length)),
      ['10.0.0.1:25', '10.0.0.1:25, 10.0.0.2:25', '10.0.0.2:25', 'nobody'],
    )
  },
  devices: (lines) =>
    assert.deepEqual(lines, ['bob reads: to Bergen by train', 'bob may not write for ann: bob may not write this']),
  'fan-out': (lines) => assert.equal(lines.at(-2), 'approved by ann, 80 cents left'),
  spaces: (lines) => assert.deepEqual(lines, ['two books', 'a lamp']),
  'wide-users': (lines) =>
    assert.deepEqual(lines, [
      'ann has ordered books with 1 and 3',
      'number 3 again: false',
      'ann/orders/1 book',
      'ann/orders/2 lamp',
      'ann/orders/3 book',
      'zoe/orders/1 book',
      'ann/balance 0',
      'zoe/balance 100',
    ]),
  'audit-trail': (lines) =>
    assert.deepEqual(lines, [
      'customer: has a proof of "bob may pay 100"',
      'administrator: the trail says "bob may pay 900"',
      'customer: the proof still holds',
      'auditor: entry/1 is not as it was signed',
    ]),
  'rate-limiter': (lines) => assert.deepEqual(lines, ['5 of 12 calls were allowed']),
  'bank-transfer': (lines) => assert.equal(lines.at(-1), 'money moved, 400 altogether'),
  'job-queue': (lines) =>
    assert.deepEqual(lines, [...['ann', 'bob', 'eve', 'joe', 'sue'].map((to) => `sent to ${to}`), '5 mails']),
  'lock-done-wrong': (lines) =>
    assert.deepEqual(lines, [
      'the file has "what ann wrote, too late"',
      'the file has "what bob wrote under his lock"',
    ]),
  fleet: (lines) =>
    assert.deepEqual(lines, [
      'Welcome, ann',
      'please log in',
      'ordered',
      'ordered before',
      'ordered',
      'ordered before',
      'ordered',
      'ordered before',
      'confirmed 0',
      'confirmed 1',
      'confirmed 2',
    ]),
  generals: (lines) =>
    assert.deepEqual(lines, [
      '3 generals: lieutenant 1 lies, and the honest ones retreat',
      '4 generals: whoever lies, and however, the honest ones agree',
    ]),
  'proof-of-work'(lines) {
    assert.match(lines[0] ?? '', /^3 pages took \d+ hashes, and checking them takes 3: right$/)
    assert.equal(lines[1], 'with a changed page: wrong')
    // These probabilities match section 11 of Nakamoto's paper.
    assert.match(lines[2] ?? '', /rewritten in 0\.00019 of 100/)
  },
  'embedded-app': (lines) => assert.deepEqual(lines, ['{"visits":1}', '{"visits":2}', '{"visits":3}', 'buy milk']),
}

/** Examples that search through many seeds, so they run with `npm run test:long`. */
export const LAB_EXAMPLES: Readonly<Record<string, Shown>> = {
  'lab-lock': showsBoth(/^wrong: in order: the write of lock \d+ came after/),
  'lab-job-queue': showsBoth(/^wrong: each job once: done were /),
  'lab-stale-cache': showsBoth(/^wrong: linearizable: no order explains that \w+ read /),
  'lab-paxos'(lines) {
    const mistakes = lines
      .slice(0, -1)
      .map((line) => /^wrong, because (.+): linearizable: no order explains/.exec(line)?.[1])
    assert.deepEqual(mistakes, [
      'a crash takes what was promised',
      'promises are ignored',
      'the first answer counts',
      'reads write nothing back',
    ])
    assert.match(lines.at(-1) ?? '', /^right: linearizable with \d+ seeds$/)
  },
}

/** Examples that need another program or their own servers. Other tests run them, beside this file or in `test/integration/`. */
export const TESTED_ELSEWHERE = [
  'follow-the-sun',
  'from-bullmq',
  'from-redis',
  'invoicing',
  'moving-sessions',
  'outbox',
  'to-postgresql',
] as const

/** Runs an example, and throws unless it exits cleanly with the expected output. */
export async function play(name: string, shows: Shown, endpoints: readonly string[]): Promise<void> {
  const { status, stdout, stderr } = await run(name, endpoints)
  assert.deepEqual([status, stderr], [0, ''], stdout)
  shows(stdout.trimEnd().split('\n'))
}

/** Runs an example. `more` is added to its environment. */
export async function run(
  name: string,
  endpoints: readonly string[],
  more: Readonly<Record<string, string>> = {},
  args: readonly string[] = [],
): Promise<{ status: number | null; stdout: string; stderr: string }> {
  const environment = { SKEIN_ENDPOINTS: endpoints.join(','), SKEIN_PORT: String(...(await freePorts(1))), ...more }
  const script = join(repository(), 'dist/examples', `${name}.js`)
  return new Promise((resolve, reject) => {
    const env = { ...process.env, ...environment }
    const child = spawn(process.execPath, [script, ...args], {
      env,
      stdio: ['ignore', 'pipe', 'pipe'],
      timeout: name in LAB_EXAMPLES ? LAB_GIVE_UP_MS : GIVE_UP_MS,
    })
    let stdout = ''
    let stderr = ''
    child.stdout.setEncoding('utf8').on('data', (text: string) => (stdout += text))
    child.stderr.setEncoding('utf8').on('data', (text: string) => (stderr += text))
    child.on('error', reject)
    child.on('close', (status) => resolve({ status, stdout, stderr }))
  })
}
