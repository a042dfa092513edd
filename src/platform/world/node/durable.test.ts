/**
 * Observes all file system calls to check durability: when an operation completes, the file's contents and every
 * directory on its path must have been synced since their last change.
 */
import assert from 'node:assert/strict'
import fs from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { utf8, type Result } from '../../base/index.ts'
import type { DiskFile } from '../index.ts'
import { openNodeWorld } from './index.ts'

type Call = (...values: unknown[]) => unknown
type Settled = (error: Error | null, ...rest: unknown[]) => void

/** Returns a function that tells which parts of a path a power loss could still undo. */
function watchSyncs(t: TestContext, root: string): (path: string) => readonly string[] {
  /** Files and directories that have changed since their last sync. A directory changes when a name in it does. */
  const changed = new Set<string>()
  const paths = new Map<number, { path: string; isSynced: boolean }>()
  /** `begun` runs before the call, and `ended` after it has succeeded. */
  const watch = (
    name: string,
    begun: (values: unknown[]) => void,
    ended: (values: unknown[], got: unknown) => void,
  ) => {
    const original = (fs as unknown as Record<string, Call>)[name] as Call
    t.mock.method(fs, name as 'open', (...values: unknown[]) => {
      const done = values.pop() as Settled
      begun(values)
      return original.call(fs, ...values, (error: Error | null, ...rest: unknown[]) => {
        if (error === null) ended(values, rest[0])
        done(error, ...rest)
      })
    })
  }
  const nothing = (): void => {}
  const pathOf = (fd: unknown): string => paths.get(fd as number)?.path ?? ''
  const write = (values: unknown[]): void => void changed.add(pathOf(values[0]))
  const isThere = new Set<string>()
  watch(
    'open',
    ([path]) => void (fs.existsSync(path as string) && isThere.add(path as string)),
    ([path, flags], fd) => {
      const isSynced = typeof flags === 'number' && (flags & fs.constants.O_DSYNC) !== 0
      paths.set(fd as number, { path: path as string, isSynced })
      if (!isThere.has(path as string)) changed.add(dirname(path as string))
    },
  )
  for (const name of ['write', 'writev', 'ftruncate'])
    watch(name, write, ([fd]) => void (paths.get(fd as number)?.isSynced === true && changed.delete(pathOf(fd))))
  for (const name of ['fsync', 'fdatasync']) watch(name, nothing, ([fd]) => void changed.delete(pathOf(fd)))
  watch('mkdir', nothing, ([path]) => void changed.add(dirname(path as string)))
  watch('unlink', nothing, ([path]) => void changed.add(dirname(path as string)))
  watch('rename', nothing, ([from, to]) => {
    if (changed.delete(from as string)) changed.add(to as string)
    changed.add(dirname(to as string))
  })
  return (path) => {
    const lost: string[] = []
    for (let at = join(root, path); at.startsWith(root); at = dirname(at)) if (changed.has(at)) lost.push(at)
    return lost
  }
}

test('completed disk operations survive power loss', async (t) => {
  const root = fs.mkdtempSync(join(tmpdir(), 'skein-durable-'))
  const world = openNodeWorld({ directory: root, onFail: assert.fail })
  t.after(() => {
    world.stop()
    fs.rmSync(root, { recursive: true })
  })
  const losable = watchSyncs(t, root)
  const told = <T>(ask: (done: (result: Result<T>) => void) => void): Promise<T> =>
    new Promise((resolve) =>
      ask((result) => {
        assert.ok(result.ok)
        resolve(result.value)
      }),
    )
  const { disk } = world
  await told<void>((done) => disk.makeDirectory('data/log', done))
  assert.deepEqual(losable('data/log'), [])
  for (const content of ['first', 'second']) {
    await told<void>((done) => disk.replace('data/identity.json', [utf8(content)], done))
    assert.deepEqual(losable('data/identity.json'), [], content)
  }
  const file = await told<DiskFile>((done) => disk.open('data/log/1', { create: true }, done))
  await told<void>((done) => file.write(0, [utf8('entries')], done))
  assert.notDeepEqual(losable('data/log/1'), [], 'the test sees what is not synced')
  await told<void>((done) => file.datasync(done))
  await told<void>((done) => disk.syncDirectory('data/log', done))
  assert.deepEqual(losable('data/log/1'), [])
  await told<void>((done) => file.close(done))
  await told<void>((done) => disk.remove('data/log/1', done))
  await told<void>((done) => disk.syncDirectory('data/log', done))
  assert.deepEqual(losable('data/log/1'), [])
})
