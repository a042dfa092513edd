/** Tests `skein bucket get` and `rm` with servers that fail in the middle. `test/integration/bucket-files.long.test.ts` has a real server. */
import assert from 'node:assert/strict'
import { createHash, randomBytes } from 'node:crypto'
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { createOutput } from '../output.ts'
import { getObject, removeObjects } from './bucket-objects.ts'

const CONTENT = randomBytes(300_000)
const ETAG = `"${createHash('md5').update(CONTENT).digest('hex')}"`
const OUTPUT = { ...createOutput(false), print: () => {}, progress: () => {} }

async function serving(
  t: TestContext,
  answer: (request: IncomingMessage, response: ServerResponse) => void,
): Promise<string> {
  const server = createServer(answer)
  await new Promise<void>((done) => void server.listen(0, '127.0.0.1', done))
  t.after(() => server.close().closeAllConnections())
  return `127.0.0.1:${(server.address() as AddressInfo).port}`
}

/** Serves the requested range, and drops the connection after `most` bytes. */
function part(request: IncomingMessage, response: ServerResponse, most = CONTENT.length): void {
  const from = Number(/^bytes=(\d+)-$/.exec(request.headers.range ?? '')?.[1] ?? 0)
  const rest = CONTENT.subarray(from)
  response.writeHead(from === 0 ? 200 : 206, { etag: ETAG, 'content-length': rest.length })
  if (rest.length <= most) response.end(rest)
  else response.write(rest.subarray(0, most), () => setImmediate(() => response.destroy()))
}

function folderFor(t: TestContext): string {
  const folder = mkdtempSync(join(tmpdir(), 'skein-get-'))
  t.after(() => rmSync(folder, { recursive: true, force: true }))
  return folder
}

const signer = { id: 'key', secret: 'secret' }

test('an interrupted download resumes on the next server with the same ETag', async (t) => {
  const ranges: unknown[] = []
  const failing = await serving(t, (request, response) => part(request, response, 100_000))
  const other = await serving(t, (request, response) => {
    ranges.push(request.headers['if-match'])
    part(request, response)
  })
  const path = join(folderFor(t), 'cat.jpg')
  const servers = { addresses: [failing, other], tls: undefined, signer }
  assert.equal(await getObject(servers, 'photos/cat.jpg', path, OUTPUT), 0)
  assert.ok(readFileSync(path).equals(CONTENT))
  assert.deepEqual(ranges, [ETAG])
})

test('an object that is replaced or corrupted mid-download overwrites nothing and leaves no temporary file', async (t) => {
  const folder = folderFor(t)
  const path = join(folder, 'cat.jpg')
  writeFileSync(path, 'before')
  const failing = await serving(t, (request, response) => part(request, response, 100_000))
  const changed = await serving(t, (_request, response) => void response.writeHead(412).end())
  const wrong = await serving(
    t,
    (_request, response) => void response.writeHead(200, { etag: ETAG, 'content-length': 3 }).end('dog'),
  )
  for (const [addresses, reason] of [
    [[failing, changed], /was changed while it was read/],
    [[wrong], /was corrupted in transit/],
  ] as const)
    await assert.rejects(getObject({ addresses, tls: undefined, signer }, 'photos/cat.jpg', path, OUTPUT), reason)
  const missing = await serving(t, (_request, response) => void response.writeHead(404).end())
  assert.equal(await getObject({ addresses: [missing], tls: undefined, signer }, 'photos/cat.jpg', path, OUTPUT), 2)
  assert.deepEqual(readdirSync(folder), ['cat.jpg'])
  assert.equal(readFileSync(path, 'utf8'), 'before')
})

test('a recursive delete continues after an object that fails, and names it', async (t) => {
  const keys = Array.from({ length: 30 }, (_, i) => `a/${10 + i}`)
  const stored = new Set(keys)
  let isRefused = (key: string): boolean => key === 'a/39' || key === 'a/20'
  const address = await serving(t, ({ method, url = '' }, response) => {
    const key = url.slice('/photos/'.length)
    if (method === 'GET') {
      const about = '<Size>1</Size><LastModified>2026-01-01T00:00:00Z</LastModified><ETag>"e"</ETag>'
      const contents = Array.from(stored, (one) => `<Contents><Key>${one}</Key>${about}</Contents>`).join('')
      response.end(`<ListBucketResult><IsTruncated>false</IsTruncated>${contents}</ListBucketResult>`)
    } else if (isRefused(key)) response.writeHead(403).end('<Error><Message>Access denied.</Message></Error>')
    else response.writeHead(stored.delete(key) ? 204 : 404).end()
  })
  const servers = { addresses: [address], tls: undefined, signer }
  const lines: string[] = []
  const output = { ...OUTPUT, print: (line: string) => void lines.push(line) }
  assert.equal(await removeObjects(servers, 'photos/a', true, output), 1)
  assert.deepEqual([...stored], ['a/20', 'a/39'])
  assert.deepEqual(lines, [
    '28 files in photos/a deleted.',
    'Objects that could not be deleted: 2',
    '  a/20: Access denied.',
    '  a/39: Access denied.',
  ])
  await assert.rejects(removeObjects(servers, 'photos/a', true, OUTPUT), { code: 'permission-denied' })
  isRefused = () => false
  assert.equal(await removeObjects(servers, 'photos/a', true, OUTPUT), 0)
  assert.equal(stored.size, 0)
})
