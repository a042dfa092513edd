/** Measures backup and restore of one server, using each system's own CLI. */
import { once } from 'node:events'
import { statSync } from 'node:fs'
import { join } from 'node:path'
import { startProcess } from '../cleanup.ts'
import { SKEIN } from '../cluster.ts'
import { load, memoryMib, type Row } from './row.ts'

const KEYS = 1_000_000
const LOOK_MS = 20
const MOST_MIB = 300

type Spent = { readonly seconds: number; readonly memoryMib: number }

/** Runs a command to completion, and measures its duration and peak memory. */
async function spend(command: string, args: readonly string[]): Promise<Spent> {
  const began = performance.now()
  const child = startProcess(command, args, ['ignore', 'ignore', 'inherit'])
  let most = 0
  const look = setInterval(() => {
    try {
      most = Math.max(most, memoryMib(child.pid ?? 0, 'VmHWM') || 0)
    } catch {
      // The process has just exited.
    }
  }, LOOK_MS)
  const [code] = (await once(child, 'exit')) as [number | null]
  clearInterval(look)
  if (code !== 0) throw new Error(`${command} ${args.join(' ')} ended with ${code}`)
  return { seconds: (performance.now() - began) / 1_000, memoryMib: most }
}

export const snapshots: Row = {
  name: 'snapshots',
  about: 'one server with 1,000,000 keys of 100 bytes, saved to a file, and a new server made from it',
  limitSeconds: 900,
  hasPeer: true,
  async measure({ start, connect, directory, isSmoke }) {
    const one = await start(1)
    const client = connect(one)
    await load(client, isSmoke ? KEYS / 20 : KEYS)
    client.close()
    const [endpoint = ''] = one.endpoints
    const [file, again] = [join(directory, 'saved'), join(directory, 'again')]
    const isSkein = one.name.startsWith('skein')
    const saved = isSkein
      ? await spend(process.execPath, [SKEIN, 'backup', 'create', file, '--space', 'default', '--endpoints', endpoint])
      : await spend('etcdctl', ['snapshot', 'save', file, '--endpoints', endpoint])
    const restored = isSkein
      ? await spend(process.execPath, [SKEIN, 'restore', file, '--up-data', again, '--servers', '1'])
      : await spend('etcdctl', ['snapshot', 'restore', file, '--data-dir', again])
    const below = isSkein ? { below: MOST_MIB } : {}
    return [
      { what: 'saving, s', value: saved.seconds, digits: 1 },
      { what: 'peak memory of the command that saves, MiB', value: saved.memoryMib, ...below },
      { what: 'size of the file, MiB', value: statSync(file).size / 1_048_576 },
      { what: 'making a server from it, s', value: restored.seconds, digits: 1 },
      { what: 'peak memory of the command that restores, MiB', value: restored.memoryMib, ...below },
    ]
  },
}
