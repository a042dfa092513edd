/** Workers of the previous release share a queue with groups and limits with current ones, as real processes. */
import assert from 'node:assert/strict'
import { type ChildProcess, fork } from 'node:child_process'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { codecs, Skein, type Client } from '../../../src/index.ts'
import { checkQueueFlow, type FlowHistory, type ObservedClaim } from '../../../src/lab/checkers/index.ts'
import { text } from '../../../src/platform/base/index.ts'
import { assertCompletedOnce, retryRead, untilDrained } from '../../docs/fleet.testkit.ts'
import { pause, serverProcesses } from '../../support/processes.testkit.ts'
import { missing, olderModule, PREVIOUS } from './older.testkit.ts'

const WORKER = fileURLToPath(new URL('queue-worker.js', import.meta.url))
const GROUPS = ['a', 'b', 'c', 'd', 'e', 'f'] as const
const LIMITS = {
  concurrency: 3,
  rate: { limit: 20, windowMs: 500 },
  groups: { concurrency: 1, rate: { limit: 4, windowMs: 500 } },
} as const

/** Reads every claim from the history of the keys, up to the key `mails/end`. A job's id begins with its group. */
async function readClaims(client: Client): Promise<Pick<FlowHistory, 'claims' | 'mostActive'>> {
  const claims: ObservedClaim[] = []
  const open = new Map<string, ObservedClaim>()
  let mostActive = 0
  for await (const { events } of client.watch({ prefix: 'mails/', startRevision: 1 }))
    for (const { type, kv } of events) {
      const [, section, job = ''] = text(kv.key).split('/')
      if (section === 'end') return { claims, mostActive }
      if (section !== 'claims') continue
      if (type === 'put') {
        const atMs = Number(text(kv.value).split(' ')[1])
        open.set(job, { job, group: job.slice(0, 1), token: kv.modRevision, heldAt: kv.modRevision, atMs })
        mostActive = Math.max(mostActive, open.size)
      } else {
        claims.push({ ...(open.get(job) ?? assert.fail(job)), heldAt: kv.modRevision - 1 })
        open.delete(job)
      }
    }
  return assert.fail('the watch has closed')
}

test(
  'workers of the previous release and this version keep a queue’s order and limits, while servers and workers are killed',
  { skip: missing(PREVIOUS.commit) },
  async (t) => {
    const libraries = new Map([
      [PREVIOUS.version, olderModule(PREVIOUS.commit)],
      ['current', import.meta.resolve('skein')],
    ])
    const servers = await serverProcesses(3)
    t.after(() => servers.close())
    await servers.startAll()
    const client = Skein.connect({ endpoints: servers.endpoints, timeoutMs: 60_000 })
    t.after(() => client.close())
    await retryRead(async () => client.maintenance.finishUpgrade())
    const queue = client.queue('mails', codecs.text)
    await retryRead(async () => queue.configure({ ...LIMITS, defaults: { attempts: 20 } }))

    const workers = new Map<string, ChildProcess>()
    t.after(() => workers.forEach((worker) => worker.kill('SIGKILL')))
    const start = (version: string): void =>
      void workers.set(version, fork(WORKER, [version, libraries.get(version) ?? '', ...servers.endpoints]))
    const completions = async () =>
      retryRead(async () => client.with({ codec: codecs.text, prefix: 'done/' }).scan().all())
    const acknowledged: string[] = []
    let round = 0
    const refill = async (): Promise<void> => {
      if ((await retryRead(async () => queue.counts())).waiting > 30) return
      const jobs = GROUPS.map((group) => `${group}${round}`)
      round++
      // A push that fails in an election may or may not have added its jobs.
      const pushed = await queue.pushMany(jobs, { each: (id) => ({ id, group: id.slice(0, 1) }) }).catch(() => [])
      acknowledged.push(...pushed)
    }
    const untilEachHasWorked = async (): Promise<void> => {
      const before = new Set((await completions()).map(({ key }) => key))
      for (let busy = new Set<string>(); busy.size < libraries.size; await pause(50)) {
        for (const [version, { exitCode }] of workers)
          assert.equal(exitCode, null, `the worker of ${version} has exited`)
        await refill()
        busy = new Set((await completions()).flatMap(({ key, value }) => (before.has(key) ? [] : [value])))
      }
    }

    for (const version of libraries.keys()) start(version)
    for (const [i, version] of [...libraries.keys()].entries()) {
      await untilEachHasWorked()
      workers.get(version)?.kill('SIGKILL')
      await servers.kill(i % 3)
      start(version)
      servers.start(i % 3)
      await servers.healthy(i % 3)
    }
    await untilDrained(queue)
    await retryRead(async () => client.put('mails/end', ''))

    const completed = (await completions()).map(({ key }) => key.split('/')[0] ?? '')
    assertCompletedOnce(acknowledged, completed)
    const precedes = acknowledged.slice(GROUPS.length).map((job, i) => [acknowledged[i] as string, job] as const)
    const history = { limits: LIMITS, precedes, loneJobs: [], ...(await readClaims(client)) }
    assert.ok(history.claims.length >= completed.length)
    assert.deepEqual(checkQueueFlow(history), [])
    t.diagnostic(`${history.claims.length} claims, at most ${history.mostActive} at once`)
  },
)
