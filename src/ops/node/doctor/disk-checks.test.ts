/** Tests what `skein doctor` finds out about the disk under a data directory. */
import assert from 'node:assert/strict'
import { statfsSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { test } from 'node:test'
import { examineFileSystem, examineSpace } from './disk-checks.ts'

const notLinux = process.platform === 'linux' ? false : 'only Linux tells the types of file systems by number'
test('a data directory on a network file system is an error', { skip: notLinux }, () => {
  const [finding, ...more] = examineFileSystem('/data', { type: 0x6969 })
  assert.deepEqual([finding?.code, finding?.severity, more.length], ['network-file-system', 'error', 0])
  assert.deepEqual(finding?.evidence, ['the file system is NFS'])
  assert.deepEqual(examineFileSystem('/data', statfsSync(tmpdir())), [])
})

test('a disk that is nearly full is a warning, and soon an error', () => {
  const withFree = (freeBytes: number): readonly string[] =>
    examineSpace('/data', { freeBytes, sizeBytes: 100 }).map(({ severity }) => severity)
  assert.deepEqual([withFree(50), withFree(5), withFree(1)], [[], ['warning'], ['error']])
})
