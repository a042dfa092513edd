// Lets one build at a time write into a folder. The others wait for it. The lock is the one of data directories: it ends with its
// process, however that ends, so that no file has to be deleted by hand after a crash.
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout } from 'node:timers/promises'

const LOOK_MS = 200

/**
 * Resolves once no other process is alone in the folder, with a function that lets the next one begin. `root` is the checkout. `told` is
 * called if it has to wait.
 */
export async function beAlone(root, folder, told = () => undefined) {
  const lockByNames = await loadLock(root)
  mkdirSync(folder, { recursive: true })
  for (let i = 0; ; i++) {
    const lock = await lockByNames(folder)
    if (lock !== undefined) return lock.release
    if (i === 0) told()
    await setTimeout(LOOK_MS)
  }
}

/** The lock's source is TypeScript, and nothing may be built yet. */
async function loadLock(root) {
  const { buildSync } = await import('esbuild')
  const { outputFiles } = buildSync({
    entryPoints: [join(root, 'src', 'platform', 'world', 'node', 'lock-names.ts')],
    bundle: true,
    write: false,
    platform: 'node',
    format: 'esm',
    target: 'node20',
    logLevel: 'silent',
  })
  const { lockByNames } = await import(
    `data:text/javascript;base64,${Buffer.from(outputFiles[0].text).toString('base64')}`
  )
  return lockByNames
}
