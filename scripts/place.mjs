// Finds a test's source location. Node.js only knows the caller of `test`, which is often a shared helper.
import { readFileSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'

const root = fileURLToPath(new URL('..', import.meta.url))

/** The file and line of the first test with this name, such as `src/raft/core.test.ts:12`. */
export function placeOf(name) {
  for (const folder of ['src', 'test']) {
    for (const file of readdirSync(join(root, folder), { recursive: true, encoding: 'utf8' })) {
      if (!file.endsWith('.test.ts')) continue
      const text = readFileSync(join(root, folder, file), 'utf8')
      const at = ["'", '"', '`'].map((quote) => text.indexOf(quote + name + quote)).find((found) => found >= 0)
      if (at !== undefined) return `${join(folder, file)}:${text.slice(0, at).split('\n').length}`
    }
  }
  return undefined
}
