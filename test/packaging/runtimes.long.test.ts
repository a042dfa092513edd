/**
 * Runs the client and an embedded server on Bun and Deno. `strace` shows that they really sync, which no crash of a
 * process could.
 */
import assert from 'node:assert/strict'
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { codecs, Skein } from '../../src/index.ts'
import { freePorts } from '../../src/platform/world/node/index.ts'

const PROGRAM = fileURLToPath(new URL('runtime-program.js', import.meta.url))
const RUNTIMES = { bun: ['--no-install'], deno: ['run', '--allow-all', '--no-lock'] } as const
const STRACE = ['-f', '-y', '--seccomp-bpf', '-e', 'trace=openat,fsync,fdatasync']
const env = { ...process.env, DO_NOT_TRACK: '1', DENO_NO_UPDATE_CHECK: '1', NO_COLOR: '1' }

function cannotRun(runtime: string): string | false {
  if (process.env['CI'] === 'true') return false
  const { status } = spawnSync('strace', [...STRACE, '-o', '/dev/null', runtime, '--version'], { env })
  return status !== 0 && `${runtime} or strace is not installed`
}

for (const [runtime, flags] of Object.entries(RUNTIMES)) {
  test(`a server on ${runtime} syncs, locks its directory and recovers`, { skip: cannotRun(runtime) }, async () => {
    const directory = mkdtempSync(join(tmpdir(), 'skein-runtime-'))
    const [dataDirectory, trace] = [join(directory, 'data'), join(directory, 'trace')]
    const listen = `127.0.0.1:${String(await freePorts(1))}`
    const words = [...STRACE, '-o', trace, runtime, ...flags, PROGRAM, dataDirectory, listen]
    const child = spawn('strace', words, { env, stdio: ['pipe', 'pipe', 'inherit'] })
    const closed = once(child, 'close')
    try {
      const [printed] = (await Promise.race([once(child.stdout, 'data'), closed])) as unknown[]
      assert.equal(String(printed), 'data-in-use acknowledged\n')
      await assert.rejects(Skein.start({ dataDirectory, listen: '127.0.0.1:0' }), { code: 'data-in-use' })
      child.stdin.end()
      await closed

      const calls = readFileSync(trace, 'utf8')
      assert.match(calls, /openat\(.*\.log", [\w|]*O_DSYNC/, 'writes to the WAL are synchronous')
      assert.match(calls, /fsync\(\d+<[^>]*\/data\/log>/, 'the WAL’s directory is synced')
      assert.match(calls, /fdatasync\(\d+<[^>]*\.unfinished>/, 'a replaced file is synced before it is renamed')
      await using server = await Skein.start({ dataDirectory, listen, thread: false })
      const entries = await server.client.with({ codec: codecs.text }).getMany(['before', 'note/1'])
      assert.deepEqual(
        entries.map((entry) => entry?.value),
        ['the restart', '"acknowledged"'],
      )
    } finally {
      child.stdin.end()
      await closed
      rmSync(directory, { recursive: true, force: true })
    }
  })
}
