/** Tests `skein bucket copy` against servers that hang or reject. `test/s3-multipart.test.ts` uses real servers. */
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { mkdirSync, mkdtempSync, readdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { copyFiles, type Target } from './bucket-copy.ts'

const notLinux = process.platform === 'linux' ? false : 'other systems have no names that are not Unicode'

async function listening(server: Server): Promise<string> {
  await new Promise<void>((done) => void server.listen(0, '127.0.0.1', done))
  return `127.0.0.1:${(server.address() as AddressInfo).port}`
}

const signer = { id: 'key', secret: 'secret' }

type Stored = { readonly sizeBytes: number; readonly type: string | undefined }

/** A fake S3 server that records uploads by path, unless `refusal` rejects them. */
async function bucketFor(
  t: TestContext,
  refusal: (path: string) => number | undefined = () => undefined,
): Promise<{ readonly target: Target; readonly stored: Map<string, Stored> }> {
  const stored = new Map<string, Stored>()
  const server = createServer((request, response) => {
    const { url = '', headers } = request
    const md5 = createHash('md5')
    let sizeBytes = 0
    request.on('data', (part: Buffer) => {
      md5.update(part)
      sizeBytes += part.length
    })
    request.on('end', () => {
      stored.set(decodeURIComponent(url), { sizeBytes, type: headers['content-type'] })
      response.setHeader('etag', `"${md5.digest('hex')}"`).end()
    })
  })
  server.on('checkContinue', (request: IncomingMessage, response: ServerResponse) => {
    const status = refusal(decodeURIComponent(request.url ?? ''))
    if (status === undefined) {
      response.writeContinue()
      server.emit('request', request, response)
    } else response.writeHead(status).end('<Error><Message>No.</Message></Error>')
  })
  const address = await listening(server)
  t.after(() => server.close().closeAllConnections())
  return { target: { addresses: [address], tls: undefined, signer, place: 'films' }, stored }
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
  const { target, stored } = await bucketFor(t)
  const copied = await copyFiles(folder, target)
  assert.deepEqual(copied, { files: 20, bytes: sizes.reduce((sum, size) => sum + size, 0), leftOut: 0, failed: [] })
  assert.equal(stored.get('/films/deep/er/18000')?.sizeBytes, 18_000)
})

test('reports names that are not UTF-8, and uploads the other files', { skip: notLinux }, async (t) => {
  const folder = folderFor(t)
  const latin = (name: string): Buffer => Buffer.concat([Buffer.from(`${folder}/`), Buffer.from(name, 'latin1')])
  writeFileSync(latin('café.jpg'), 'x')
  mkdirSync(latin('été'))
  writeFileSync(latin('été/1.jpg'), 'x')
  writeFileSync(join(folder, 'über.jpg'), 'xy')
  const { target, stored } = await bucketFor(t)
  const { failed, ...copied } = await copyFiles(folder, target)
  assert.deepEqual(copied, { files: 1, bytes: 2, leftOut: 0 })
  assert.deepEqual([...stored.keys()], ['/films/über.jpg'])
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
  const { target, stored } = await bucketFor(t, () => {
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
  const { target } = await bucketFor(t, (path) => (path.endsWith('b') ? 400 : undefined))
  assert.deepEqual(await copyFiles(folder, target), {
    files: 2,
    bytes: 2,
    leftOut: 0,
    failed: [{ name: 'b', reason: 'No.' }],
  })
  const closed = await bucketFor(t, () => 403)
  await assert.rejects(copyFiles(folder, closed.target), /was not copied: No\./)
})

test('reports a source that is a file or does not exist', async (t) => {
  const folder = folderFor(t)
  writeFileSync(join(folder, 'a'), 'a')
  const { target } = await bucketFor(t)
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
  const { target, stored } = await bucketFor(t)
  await copyFiles(folder, target)
  const found = Object.keys(types).map((name) => [name, stored.get(`/films/${name}`)?.type])
  assert.deepEqual(Object.fromEntries(found), types)
})

test('fails over if a server accepts the connection and never responds', async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'skein-silent-'))
  writeFileSync(join(folder, 'note'), 'hello')
  symlinkSync('note', join(folder, 'link'))
  const silent = createServer().on('checkContinue', () => undefined)
  const sound = createServer((request, response) => {
    const md5 = createHash('md5')
    request.on('data', (part: Buffer) => void md5.update(part))
    request.on('end', () => void response.setHeader('etag', `"${md5.digest('hex')}"`).end())
  })
  t.after(() => {
    for (const server of [silent, sound]) server.close().closeAllConnections()
    rmSync(folder, { recursive: true, force: true })
  })
  const addresses = [await listening(silent), await listening(sound)]
  const copied = await copyFiles(folder, { addresses, tls: undefined, signer, place: 'films', socketTimeoutMs: 100 })
  assert.deepEqual(copied, { files: 1, bytes: 5, leftOut: 1, failed: [] })
})
