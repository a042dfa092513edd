/** Tests the run timeout with a fake worker that only waits. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { openLabThread } from './lab-thread.ts'

const JOB = { id: 0, scenario: 'kv', seed: 1, verify: false }

test('the hang timeout excludes time spent starved of CPU', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'skein-thread-'))
  t.after(() => rmSync(directory, { recursive: true }))
  const schedule = join(directory, 'schedstat')
  writeFileSync(schedule, '5000000 0 1\n')
  // It answers its first job at once, the second one long after the limit, and the third one never.
  const code = `
    import { parentPort } from 'node:worker_threads'
    const answer = () => parentPort.postMessage({ problems: [] })
    const jobs = [answer, () => setTimeout(answer, 300)]
    parentPort.postMessage({ schedule: ${JSON.stringify(schedule)} })
    parentPort.on('message', () => jobs.shift()?.())`
  const thread = openLabThread(`data:text/javascript,${encodeURIComponent(code)}`)
  t.after(() => thread.close())
  assert.deepEqual(await thread.run(JOB, 60_000), { problems: [] })
  const second = thread.run(JOB, 100)
  // Simulate an hour of CPU starvation.
  writeFileSync(schedule, '5000000 3600000000000 2\n')
  assert.deepEqual(await second, { problems: [] })
  assert.deepEqual(await thread.run(JOB, 100), { problems: ['hangs: it runs for more than 100 ms'] })
})
