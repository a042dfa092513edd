/** A directory target stays consistent on full disks and on file systems without hard links. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { mkdirSync, readdirSync, statSync, writeFileSync } from 'node:fs'
import fs, { type FileHandle, type link, open } from 'node:fs/promises'
import { join } from 'node:path'
import { test } from 'node:test'
import { withDeadlines, type Target } from '../../backup/index.ts'
import { temporaryDirectory } from '../../../cli/cli.testkit.ts'
import { withDisk } from '../backup-files/backup-file.ts'
import { openDirectory } from './directory-target.ts'

const withoutLinks: typeof link = async () =>
  Promise.reject(Object.assign(new Error('no links here'), { code: 'EPERM' }))

const run = (command: string, args: readonly string[]): boolean => spawnSync(command, args).status === 0

async function withDirectory(
  sizeKb: number | undefined,
  use: (target: Target, path: string) => Promise<void>,
): Promise<void> {
  const directory = temporaryDirectory()
  const { path } = directory
  const isMounted = sizeKb !== undefined && run('mount', ['-t', 'tmpfs', '-o', `size=${sizeKb}k`, 'tmpfs', path])
  try {
    await withDisk(async (world) => use(withDeadlines(world, openDirectory(path, { ...fs, link: withoutLinks })), path))
  } finally {
    if (isMounted) run('umount', [path])
    await directory.remove()
  }
}

const bytesOf = (number: number): Uint8Array => new Uint8Array(1_000).fill(number)

test('without hard links exactly one of many commands gets a name, and its content is whole', async () => {
  await withDirectory(undefined, async (target) => {
    for (let round = 0; round < 20; round++) {
      const claims = await Promise.all(
        Array.from({ length: 8 }, (_, i) => target.put(`lock/${round}`, bytesOf(i), 'new')),
      )
      assert.equal(claims.filter(Boolean).length, 1)
      assert.deepEqual(await target.get(`lock/${round}`), Buffer.from(bytesOf(claims.indexOf(true))))
      assert.equal(await target.put(`lock/${round}`, bytesOf(9), 'new'), false)
    }
    assert.equal((await target.list('lock/')).length, 20)
  })
})

test('the temporary files of killed commands are removed, and a directory in the place of a file is damage', async () => {
  await withDirectory(undefined, async (target, path) => {
    const chunks = join(path, 'chunks', '0a')
    mkdirSync(join(chunks, 'directory'), { recursive: true })
    const suffix = `.${'0'.repeat(16)}.new`
    for (const name of ['own', `own${suffix}`, `foreign${suffix}`]) writeFileSync(join(chunks, name), 'x')
    await target.removeUnfinished?.((name) => name === 'chunks/0a/own')
    assert.deepEqual(readdirSync(chunks).toSorted(), ['directory', `foreign${suffix}`, 'own'])
    await assert.rejects(target.get('chunks/0a/directory'), { code: 'backup-damaged' })
  })
})

const canMount = process.getuid?.() === 0 && process.platform === 'linux'

test(
  'a full disk leaves no partial files, and keeps existing ones',
  { skip: !canMount && 'only root can mount a small disk' },
  async () => {
    await withDirectory(256, async (target) => {
      let stored = 0
      const fill = async (only?: 'new'): Promise<void> => {
        for (;;) {
          await target.put(`pieces/${stored}`, new Uint8Array(20_000).fill(stored), only)
          stored++
        }
      }
      await assert.rejects(fill('new'), { code: 'disk-full' })
      await assert.rejects(fill(), { code: 'disk-full' })
      assert.ok(stored > 5)
      const listed = await target.list('pieces/')
      assert.equal(listed.length, stored)
      assert.ok(listed.every(({ sizeBytes }) => sizeBytes === 20_000))
      await target.delete('pieces/0')
      assert.equal(await target.put('pieces/new', new Uint8Array(10_000), 'new'), true)
    })
  },
)

test('new directories, listed files and the deletion of a manifest are fsynced', async (t) =>
  withDirectory(undefined, async (target, path) => {
    const handle = await open(path)
    await handle.close()
    const inodes = new Set<number>()
    t.mock.method(Object.getPrototypeOf(handle), 'sync', async function (this: FileHandle) {
      inodes.add((await this.stat()).ino)
    })
    const synced = () => ['.', 'chunks', 'chunks/ab'].filter((name) => inodes.has(statSync(join(path, name)).ino))
    await target.put('chunks/ab/abcd', new Uint8Array(1), 'new')
    assert.deepEqual(synced(), ['.', 'chunks', 'chunks/ab'])
    inodes.clear()
    await target.list('chunks/')
    assert.deepEqual(synced(), ['.', 'chunks', 'chunks/ab'])
    await target.put('moments/1', new Uint8Array(1), 'new')
    inodes.clear()
    await target.delete('moments/1')
    assert.deepEqual([...inodes], [statSync(join(path, 'moments')).ino])
  }))
