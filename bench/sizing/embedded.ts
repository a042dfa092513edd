/** The anonymous memory of an application with an embedded server. Each load runs in a new process. */
import { execFile } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'

export type EmbeddedLoad = { readonly kind: 'pushes' | 'bulk'; readonly count: number; readonly memoryBytes?: number }

const APPLICATION = fileURLToPath(new URL('embedded-application.js', import.meta.url))
const SMALL = { memoryBytes: 256 * 2 ** 20 }
const LOADS: Readonly<Record<string, EmbeddedLoad>> = {
  '6,000 awaited pushes, and a worker': { kind: 'pushes', count: 6_000 },
  'the same, sized for 256 MiB': { kind: 'pushes', count: 6_000, ...SMALL },
  'a bulk write of 100 MB': { kind: 'bulk', count: 100 },
  'a bulk write, sized for 256 MiB': { kind: 'bulk', count: 100, ...SMALL },
}

export async function measureEmbedded(isSmoke: boolean): Promise<readonly (readonly string[])[]> {
  const table = [['embedded, with', 'memory at the end, MiB', 'peak, MiB', 'CPU time, s']]
  for (const [title, load] of Object.entries(LOADS)) {
    const directory = mkdtempSync(join(tmpdir(), 'skein-sizing-'))
    try {
      const scaled = { ...load, count: isSmoke ? load.count / 100 : load.count }
      const { stdout } = await promisify(execFile)(process.execPath, [APPLICATION, directory, JSON.stringify(scaled)])
      table.push([title, ...stdout.trim().split(' ')])
    } finally {
      rmSync(directory, { recursive: true, force: true })
    }
  }
  return table
}
