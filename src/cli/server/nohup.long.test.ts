/** Tests that a server stops gracefully when its terminal closes, unless it was started to outlive the terminal. */
import assert from 'node:assert/strict'
import { spawn, spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { freePortRange, MAIN, skein, temporaryDirectory } from '../cli.testkit.ts'

const temporary = temporaryDirectory()
const file = (name: string): string => join(temporary.path, name)
let port = 0
before(async () => {
  port = await freePortRange(1)
  assert.equal((await skein(['keygen', file('key')])).code, 0)
})
after(() => temporary.remove())

/**
 * Starts a server with a line of shell code, in which `"$@"` is the command. Sends it HUP and then TERM, and returns
 * the signal for which it stopped.
 */
async function stoppedBy(shell: string, line: string, name: string): Promise<unknown> {
  const words = ['server', '--name', 'a', '--data', file(name), '--cluster', `a=127.0.0.1:${port}`]
  const command = [process.execPath, MAIN, ...words, '--cluster-key-file', file('key')]
  const { _: __, ...env } = process.env
  const child = spawn(shell, ['-c', line, shell, ...command], { stdio: ['ignore', 'pipe', 'inherit'], env })
  const ended = new Promise((resolve) => child.once('close', resolve))
  await new Promise((resolve) => child.stdout.once('data', resolve))
  const pid = Number.parseInt(readFileSync(file(`${name}/LOCK`), 'utf8'), 10)
  process.kill(pid, 'SIGHUP')
  // Two signals at once may be noticed in any order. A server that answers, or no longer does, has noticed the first
  // one.
  await fetch(`http://127.0.0.1:${port}/livez`).catch(() => undefined)
  try {
    process.kill(pid, 'SIGTERM')
  } catch (error) {
    // The server may have ended already, because of the first signal.
    if ((error as NodeJS.ErrnoException).code !== 'ESRCH') throw error
  }
  await ended
  const events = readFileSync(file(`${name}/server.log`), 'utf8')
    .trimEnd()
    .split('\n')
  return events
    .map((event) => JSON.parse(event) as { readonly event: string; readonly why?: string })
    .find(({ event }) => event === 'asked-to-stop')?.why
}

test('a server shuts down gracefully on SIGHUP', async () => {
  assert.equal(await stoppedBy('sh', '"$@" & wait', 'plain'), 'SIGHUP')
})

const noProc = process.platform === 'linux' ? false : 'it takes /proc'
test(
  'a server survives SIGHUP if its shell ignores it, or nohup has replaced its stdin',
  { skip: noProc },
  async () => {
    assert.equal(await stoppedBy('sh', 'trap "" HUP; "$@" & wait', 'trapped'), 'SIGTERM')
    assert.equal(await stoppedBy('sh', '"$@" 0> /dev/null & wait', 'unreadable'), 'SIGTERM')
  },
)

const hasBash =
  process.env['CI'] === 'true' || spawnSync('bash', ['-c', 'nohup true'], { stdio: 'ignore' }).status === 0
test('a server started by nohup survives SIGHUP', { skip: hasBash ? false : 'it takes bash and nohup' }, async () => {
  assert.equal(await stoppedBy('bash', 'nohup "$@" & wait', 'nohup'), 'SIGTERM')
})
