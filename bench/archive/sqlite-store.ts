/** SQLite in its own shell, in WAL mode with an fsync for each commit, and Litestream with its default settings. */
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import type { Readable } from 'node:stream'
import { killProcess, makeDirectory, removeDirectory, run, startProcess } from '../cleanup.ts'
import { reapedMs, spentMs } from '../cpu-usage.ts'
import { BUCKET } from '../objects/s3.ts'
import { keyOf } from '../operations/row.ts'
import type { MeteredBucket } from './bucket.ts'
import { valueOf, watchMemory, type Restore, type Store } from './store.ts'

let stores = 0

export async function sqliteVersions(): Promise<string> {
  const [sqlite] = (await run('sqlite3', ['--version'])).split(' ')
  return `SQLite ${sqlite}, Litestream ${(await run('litestream', ['version'])).trim()}`
}

/** Unless it `isContinuous`, only `archived` runs Litestream. */
export async function startSqliteStore({ endpoint, env }: MeteredBucket, isContinuous: boolean): Promise<Store> {
  const [directory, home] = [makeDirectory('sqlite-bench-'), makeDirectory('litestream-bench-')]
  const [path, config] = [join(directory, 'store.db'), join(home, 'litestream.yml')]
  const replica = {
    type: 's3',
    bucket: BUCKET,
    path: `sqlite-${stores++}`,
    endpoint,
    region: 'us-east-1',
    'force-path-style': true,
  }
  writeFileSync(config, JSON.stringify({ dbs: [{ path, replica }] }))
  const shell = startProcess('sqlite3', ['-bail', path], ['pipe', 'pipe', 'inherit'])
  const waiting: (() => void)[] = []
  createInterface(shell.stdout as Readable).on('line', (line) => line === 'done' && waiting.shift()?.())
  const execute = async (sql: string): Promise<void> =>
    new Promise((resolve) => {
      waiting.push(resolve)
      shell.stdin?.write(`${sql};\n.print done\n`)
    })
  await execute('PRAGMA busy_timeout = 60000; PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL')
  await execute('CREATE TABLE records (key TEXT PRIMARY KEY, value TEXT)')
  const replicate = ['replicate', '-config', config]
  const children = [shell, ...(isContinuous ? [startProcess('litestream', replicate, 'ignore', env)] : [])]
  const restore = async (): Promise<Restore> => {
    const [startMs, beforeMs, restored] = [performance.now(), reapedMs(), join(home, 'restored.db')]
    const child = startProcess(
      'litestream',
      ['restore', '-config', config, '-o', restored, path],
      ['ignore', 'ignore', 'inherit'],
      env,
    )
    const peakMib = watchMemory(child.pid ?? 0)
    const [status] = (await once(child, 'exit')) as [number | null]
    if (status !== 0) throw new Error(`litestream restore has exited with ${status}`)
    const last = /\d+/.exec(await run('sqlite3', [restored, 'SELECT max(key) FROM records']))
    const [wallMs, cpuMs] = [performance.now() - startMs, reapedMs() - beforeMs]
    removeDirectory(home)
    return { records: last === null ? 0 : Number(last) + 1, wallMs, cpuMs, peakMib: peakMib() }
  }
  return {
    async write(first, count, valueBytes) {
      const rows = Array.from({ length: count }, (_, i) => `('${keyOf(first + i)}', '${valueOf(valueBytes)}')`)
      return execute(`INSERT INTO records VALUES ${rows.join()}`)
    },
    cpuMs: () => children.reduce((sum, { pid }) => sum + spentMs(pid ?? 0), 0),
    archived: async () => void (await run('litestream', [...replicate, '-once'], env)),
    async loseDisk() {
      await Promise.all(children.map(killProcess))
      removeDirectory(directory)
    },
    restore,
  }
}
