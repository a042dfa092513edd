// A build lock, so that only one build at a time writes to a folder. It is the lock that data directories use: it is
// released when its process exits, so a crash leaves no stale lock.
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout } from 'node:timers/promises'

const LOOK_MS = 200

/** Locks `folder` and returns the release function. `root` is the checkout; `told` is called if it must wait. */
export async function beAlone(root, folder, told = () => undefined) {
  const lockBySocket = await loadLock(root)
  mkdirSync(folder, { recursive: true })
  for (let i = 0; ; i++) {
    const lock = await lockBySocket(folder)
    if (lock !== undefined) return lock.release
    if (i === 0) told()
    await setTimeout(LOOK_MS)
  }
}

/** The lock's source is TypeScript, and nothing may be built yet. */
async function loadLock(root) {
  const { buildSync } = await import('esbuild')
  const { outputFiles } = buildSync({
    entryPoints: [join(root, 'src', 'platform', 'world', 'node', 'lock-socket.ts')],
    bundle: true,
    write: false,
    platform: 'node',
    format: 'esm',
    target: 'node20',
    logLevel: 'silent',
  })
  const { lockBySocket } = await import(
    `data:text/javascript;base64,${Buffer.from(outputFiles[0].text).toString('base64')}`
  )
  return lockBySocket
}
