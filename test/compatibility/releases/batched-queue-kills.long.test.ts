/** Workers of the previous release share a batched queue with current ones, as real processes. */
import assert from 'node:assert/strict'
import { type ChildProcess, fork } from 'node:child_process'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { codecs, Skein } from '../../../src/index.ts'
import { assertCompletedOnce, retryRead, untilDrained } from '../../docs/fleet.testkit.ts'
import { pause, serverProcesses } from '../../support/processes.testkit.ts'
import { missing, olderModule, PREVIOUS } from './older.testkit.ts'

const WORKER = fileURLToPath(new URL('queue-worker.js', import.meta.url))
const BACKLOG = 300

test(
  'workers of the previous release and this version complete each batched job once, while servers and workers are killed',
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
    await retryRead(async () => queue.configure({ batched: true }))

    const workers = new Map<string, ChildProcess>()
    t.after(() => workers.forEach((worker) => worker.kill('SIGKILL')))
    const start = (version: string): void =>
      void workers.set(version, fork(WORKER, [version, libraries.get(version) ?? '', ...servers.endpoints]))
    const counts = async () => retryRead(async () => queue.counts())
    const completions = async () =>
      retryRead(async () => client.with({ codec: codecs.text, prefix: 'done/' }).scan().all())
    const acknowledged: string[] = []
    let pushes = 0
    const refill = async (): Promise<void> => {
      const values = Array.from({ length: BACKLOG - (await counts()).waiting }, () => `job-${pushes++}`)
      // A push that fails in an election may or may not have added its job.
      const outcomes = await Promise.allSettled(values.map(async (value) => queue.push(value)))
      acknowledged.push(...values.filter((_, i) => outcomes[i]?.status === 'fulfilled'))
    }
    const untilEachHasWorked = async (): Promise<void> => {
      const before = new Set((await completions()).map(({ key }) => key))
      for (let busy = new Set<string>(); busy.size < libraries.size; await pause(100)) {
        for (const [version, { exitCode }] of workers)
          assert.equal(exitCode, null, `the worker of ${version} has exited`)
        await refill()
        busy = new Set((await completions()).flatMap(({ key, value }) => (before.has(key) ? [] : [value])))
      }
      await refill()
    }

    await refill()
    const segments = await retryRead(async () => client.range({ prefix: 'mails/segments/', countOnly: true }))
    assert.ok(segments.count > 0, 'the jobs are not packed')
    for (const version of libraries.keys()) start(version)
    for (const [i, version] of [...libraries.keys()].entries()) {
      await untilEachHasWorked()
      workers.get(version)?.kill('SIGKILL')
      await servers.kill(i % 3)
      start(version)
      servers.start(i % 3)
      await servers.healthy(i % 3)
    }
    await untilEachHasWorked()
    await untilDrained(queue)

    const completed = (await completions()).map(({ key }) => key.split('/')[0] ?? '')
    assertCompletedOnce(acknowledged, completed)
    t.diagnostic(`${completed.length} jobs`)
  },
)
