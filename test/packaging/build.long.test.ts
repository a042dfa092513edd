/** Builds of one checkout that are started at the same time, for example by two `./skein` commands after a change. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { fileURLToPath, pathToFileURL } from 'node:url'

const ROOT = fileURLToPath(new URL('../../..', import.meta.url))
const ALONE = pathToFileURL(join(ROOT, 'scripts', 'alone.mjs')).href

type Started = { said(text: string): Promise<void>; kill(): void; readonly ended: Promise<number | null> }

function start(args: readonly string[]): Started {
  const child = spawn(process.execPath, args, { stdio: 'pipe' })
  let output = ''
  const listeners = new Set<() => void>()
  for (const stream of [child.stdout, child.stderr])
    stream.setEncoding('utf8').on('data', (text: string) => {
      output += text
      for (const listener of listeners) listener()
    })
  const ended = new Promise<number | null>((resolve) => child.once('close', resolve))
  return {
    ended,
    kill: () => void child.kill('SIGKILL'),
    said: (text) =>
      new Promise((resolve, reject) => {
        const look = (): void => {
          if (output.includes(text)) resolve()
        }
        listeners.add(look)
        look()
        void ended.then((code) => reject(new Error(`it ended with ${code} and never said ${text}: ${output}`)))
      }),
  }
}

/** The lock holder exits with this process, because a leaked lock would block all builds. */
const HOLD = `console.log('alone'); process.stdin.resume()`

/** Runs these lines in another process once it holds the folder's build lock. */
const startAlone = (folder: string, lines: string): Started =>
  start([
    '--input-type=module',
    '--eval',
    `import { mkdirSync, rmdirSync } from 'node:fs'
    import { beAlone } from ${JSON.stringify(ALONE)}
    const [root, folder] = ${JSON.stringify([ROOT, folder])}
    await beAlone(root, folder, () => console.log('waits'))
    ${lines}`,
  ])

test('the build lock is exclusive, and is released when its holder is killed', async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'skein-build-'))
  const all: Started[] = []
  t.after(async () => {
    for (const one of all) one.kill()
    await Promise.all(all.map(({ ended }) => ended))
    rmSync(folder, { recursive: true })
  })
  const begin = (lines: string): Started => {
    const started = startAlone(folder, lines)
    all.push(started)
    return started
  }
  const first = begin(HOLD)
  await first.said('alone')
  // mkdir fails if another process is inside this critical section.
  const busy = `const busy = folder + '/busy'; mkdirSync(busy); await new Promise(setImmediate); rmdirSync(busy)`
  const others = [busy, busy, busy].map(begin)
  await Promise.all(others.map((one) => one.said('waits')))
  first.kill()
  assert.deepEqual(await Promise.all(others.map(({ ended }) => ended)), [0, 0, 0])
})

test('a build waits for another one of the same checkout', async (t) => {
  const folder = join(ROOT, 'dist', '.lock')
  mkdirSync(folder, { recursive: true })
  const other = startAlone(folder, HOLD)
  await other.said('alone')
  const build = start([join(ROOT, 'scripts', 'build.mjs'), '--force'])
  t.after(async () => {
    // In this order, so that the build never begins.
    build.kill()
    await build.ended
    other.kill()
    await other.ended
  })
  await build.said('Another build is running')
})
