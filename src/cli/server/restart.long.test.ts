/** Servers restart without `--cluster` and `--join`, which only matter at the first start. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { freePortRange, skein, startSkein, statusWith, temporaryDirectory, type Running } from '../cli.testkit.ts'

const temporary = temporaryDirectory()
after(() => temporary.remove())

async function serve(name: string, ...words: readonly string[]): Promise<Running> {
  const running = startSkein(['server', '--name', name, '--data', join(temporary.path, name), ...words])
  await running.line(/^serving/)
  return running
}

async function stop(running: Running): Promise<void> {
  running.child.kill('SIGTERM')
  await running.ended()
}

test('a bootstrapped server and a joined server restart from their data directories alone', async () => {
  const port = await freePortRange(2)
  const [first, second] = [`127.0.0.1:${port}`, `127.0.0.1:${port + 1}`]
  const key = ['--cluster-key-file', join(temporary.path, 'S1', 'cluster-key')]
  const at = ['--endpoints', second, '--timeout', '120s']
  await stop(await serve('S1', '--cluster', `S1=${first}`, '--cluster-token', 'shop'))
  const before = [await serve('S1'), await serve('S2', '--join', first, '--listen', second, ...key)]
  assert.equal((await skein(['put', 'a', 'kept', ...at])).code, 0)
  await Promise.all(before.map(stop))

  const again = await Promise.all([serve('S1'), serve('S2', ...key)])
  assert.deepEqual(
    again.map((one) => one.stdout()),
    [`serving S1 at ${first}\n`, `serving S2 at ${second}\n`],
  )
  await statusWith(/leader/, at)
  assert.equal((await skein(['get', 'a', '--value-only', ...at])).stdout, 'kept')
  await Promise.all(again.map(stop))
})

test('a first start needs --cluster or --join', async () => {
  const { code, stderr } = await skein(['server', '--name', 'S3', '--data', join(temporary.path, 'S3')])
  assert.equal(code, 3)
  assert.match(stderr, /needs --cluster/)
})
