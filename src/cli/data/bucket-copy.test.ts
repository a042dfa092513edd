/** Tests `skein object copy` with files that change and a bucket that rejects them. */
import assert from 'node:assert/strict'
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { refuse, type FailureCode } from '../../platform/base/index.ts'
import { copyFiles, putFile, type Target } from './bucket-copy.ts'

const notLinux = process.platform === 'linux' ? false : 'other systems have no names that are not Unicode'

type Stored = { readonly sizeBytes: number; readonly type: string | undefined }

/** A fake bucket that records uploads by key, unless `refusal` rejects them. */
function bucketFor(refusal: (key: string) => FailureCode | undefined = () => undefined): {
  readonly target: Target
  readonly stored: Map<string, Stored>
} {
  const stored = new Map<string, Stored>()
  const put: Target['bucket']['put'] = async (key, body) => {
    const code = refusal(key)
    if (code !== undefined) refuse(code, 'No.')
    const blob = body as Blob
    let sizeBytes = 0
    for await (const chunk of blob.stream()) sizeBytes += (chunk as Uint8Array).length
    stored.set(key, { sizeBytes, type: blob.type || undefined })
    return { sizeBytes, etag: '' }
  }
  return { target: { bucket: { put }, folder: 'films' }, stored }
}

function folderFor(t: TestContext): string {
  const folder = mkdtempSync(join(tmpdir(), 'skein-copy-'))
  t.after(() => rmSync(folder, { recursive: true, force: true }))
  return folder
}

test('sums the sizes of concurrently uploaded files', async (t) => {
  const folder = folderFor(t)
  mkdirSync(join(folder, 'deep', 'er'), { recursive: true })
  const sizes = Array.from({ length: 20 }, (_, number) => number * 1000)
  for (const size of sizes)
    writeFileSync(join(folder, size % 2000 === 0 ? 'deep/er' : '.', `${size}`), Buffer.alloc(size))
  const { target, stored } = bucketFor()
  const copied = await copyFiles(folder, target)
  assert.deepEqual(copied, { files: 20, bytes: sizes.reduce((sum, size) => sum + size, 0), leftOut: 0, failed: [] })
  assert.equal(stored.get('films/deep/er/18000')?.sizeBytes, 18_000)
})

test('reports names that are not UTF-8, and uploads the other files', { skip: notLinux }, async (t) => {
  const folder = folderFor(t)
  const latin = (name: string): Buffer => Buffer.concat([Buffer.from(`${folder}/`), Buffer.from(name, 'latin1')])
  writeFileSync(latin('café.jpg'), 'x')
  mkdirSync(latin('été'))
  writeFileSync(latin('été/1.jpg'), 'x')
  writeFileSync(join(folder, 'über.jpg'), 'xy')
  const { target, stored } = bucketFor()
  const { failed, ...copied } = await copyFiles(folder, target)
  assert.deepEqual(copied, { files: 1, bytes: 2, leftOut: 0 })
  assert.deepEqual([...stored.keys()], ['films/über.jpg'])
  assert.deepEqual(
    failed.map(({ name }) => name),
    [String.raw`\xe9t\xe9/1.jpg`, String.raw`caf\xe9.jpg`],
  )
  assert.match(failed[0]?.reason ?? '', /not UTF-8/)
})

test('reports a file that is deleted during the copy', async (t) => {
  const folder = folderFor(t)
  for (const name of ['a', 'b', 'c', 'd', 'e', 'f', 'g', 'h']) writeFileSync(join(folder, name), name)
  // The last files in the list are sent first.
  const names = readdirSync(folder)
  const first = names[0] ?? ''
  const { target, stored } = bucketFor(() => {
    rmSync(join(folder, first), { force: true })
    return undefined
  })
  const { files, failed } = await copyFiles(folder, target)
  assert.deepEqual([files, failed], [7, [{ name: first, reason: 'it no longer exists' }]])
  assert.equal(stored.size, 7)
})

test('reports a rejected file, and aborts if the bucket denies access', async (t) => {
  const folder = folderFor(t)
  for (const name of ['a', 'b', 'c']) writeFileSync(join(folder, name), name)
  const { target } = bucketFor((path) => (path.endsWith('b') ? 'invalid-request' : undefined))
  assert.deepEqual(await copyFiles(folder, target), {
    files: 2,
    bytes: 2,
    leftOut: 0,
    failed: [{ name: 'b', reason: 'No.' }],
  })
  const closed = bucketFor(() => 'permission-denied')
  await assert.rejects(copyFiles(folder, closed.target), /was not copied: No\./)
})

test('reports a source that is a file or does not exist', async (t) => {
  const folder = folderFor(t)
  writeFileSync(join(folder, 'a'), 'a')
  const { target } = bucketFor()
  await assert.rejects(copyFiles(join(folder, 'a'), target), {
    code: 'invalid-request',
    message: /a is not a directory$/,
  })
  await assert.rejects(copyFiles(join(folder, 'b'), target), { code: 'not-found' })
})

test('the file extension sets the content type, case-insensitively', async (t) => {
  const folder = folderFor(t)
  const types = {
    'cat.JPG': 'image/jpeg',
    'page.html': 'text/html',
    'my.bill.pdf': 'application/pdf',
    'film.mp4': 'video/mp4',
    notes: undefined,
    '.png': undefined,
    'a.unknown': undefined,
    'a.constructor': undefined,
  }
  for (const name of Object.keys(types)) writeFileSync(join(folder, name), 'x')
  const { target, stored } = bucketFor()
  await copyFiles(folder, target)
  const found = Object.keys(types).map((name) => [name, stored.get(`films/${name}`)?.type])
  assert.deepEqual(Object.fromEntries(found), types)
})

test('a file that shrinks during its upload is sent again, and a link is left out', async (t) => {
  const folder = folderFor(t)
  writeFileSync(join(folder, 'note'), 'hello')
  symlinkSync('note', join(folder, 'link'))
  const { target } = bucketFor(() => {
    writeFileSync(join(folder, 'note'), 'hi')
    return undefined
  })
  assert.deepEqual(await copyFiles(folder, target, true), { files: 1, bytes: 2, leftOut: 1, failed: [] })
  assert.deepEqual(
    (await copyFiles(folder, target)).failed.map(({ name }) => name),
    ['link'],
  )
})

test('a file that reports size 0 is read to its end', { skip: process.platform !== 'linux' }, async () => {
  const file = { path: Buffer.from('/proc/version') }
  const stored = await putFile(file, { name: 'version', key: 'version' }, bucketFor().target.bucket)
  assert.equal(stored, readFileSync(file.path).length)
})
