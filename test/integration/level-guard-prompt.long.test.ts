/**
 * Tests the confirmation prompt before an irreversible feature level raise, on a pseudo-terminal from util-linux's
 * `script`.
 */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { test } from 'node:test'
import { MAX_SUPPORTED_LEVEL, quote } from '../../src/platform/base/index.ts'
import { runHere, MAIN, within } from '../../src/cli/cli.testkit.ts'
import { startCluster } from '../support/cluster.testkit.ts'
import { missing } from '../compatibility/etcd/etcd.testkit.ts'

const skip = process.platform === 'linux' ? missing('script') : 'script has other options on this system'

test('on a terminal, skein upgrade finish asks while a rollback is possible', { skip }, async (t) => {
  const cluster = await startCluster(1, { beginsAsOlder: true })
  t.after(() => cluster.close())
  assert.equal((await runHere(['put', 'old', 'data', '--endpoints', cluster.endpoints.join()])).code, 0)
  /** Returns the exit code, whether the command prompted, and the resulting feature level. */
  const type = async (line: string, answer: string): Promise<readonly unknown[]> => {
    const words = [process.execPath, MAIN, ...line.split(' '), '--endpoints', cluster.endpoints.join(',')]
    const child = spawn('script', ['-qec', words.map(quote).join(' '), '/dev/null'])
    t.after(() => child.kill())
    let [printed, hasAsked] = ['', false]
    child.stdout.on('data', (bytes: Buffer) => {
      printed += bytes.toString()
      if (hasAsked || !printed.includes('Continue?')) return
      hasAsked = true
      child.stdin.write(answer)
    })
    const [code] = (await within(once(child, 'close'), () => printed)) as [number]
    return [code, hasAsked, cluster.servers[0]?.running.status().level]
  }
  const before = cluster.servers[0]?.running.status().level
  assert.deepEqual(await type('upgrade finish', '\r'), [1, true, before])
  assert.deepEqual(await type('upgrade finish', '\u0003'), [1, true, before])
  assert.deepEqual(await type('upgrade finish', 'y\r'), [0, true, MAX_SUPPORTED_LEVEL])
  assert.deepEqual(await type('upgrade finish', ''), [0, false, MAX_SUPPORTED_LEVEL])
})
