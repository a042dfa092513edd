/** Checks that the public API is exported and documented, and that the examples in its doc comments compile. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { repository } from '../../architecture/sources.ts'
import { functionBehind } from './api.ts'
import { apiMembersOf, docBefore, exportsOf, flatten, isType, reachableFrom, type Declaration } from './declarations.ts'

/** `skein/lab` is left out: its low-level exports reach most of the server's internal types. */
const ENTRY_POINTS = ['index', 'client', 'edge', 'edge-web', 'live', 'proof'].map((name) => `src/${name}.ts`)
const PUBLIC = [...new Set(ENTRY_POINTS.flatMap((path) => [...reachableFrom(path)]))]

const isInternal = ({ module, start }: Declaration): boolean => docBefore(module, start).includes('@internal')

type Doc = { readonly name: string; readonly text: string }

function docsOf(of: Declaration): readonly Doc[] {
  const members = flatten(apiMembersOf(of.module, of.node)).map((member) => {
    const { module, start } = functionBehind(of, member) ?? { module: of.module, start: member.node.start }
    return { name: `${of.name}.${member.name}`, text: docBefore(module, start) }
  })
  return [{ name: of.name, text: docBefore(of.module, of.start) }, ...members]
}

const DOCS = PUBLIC.flatMap(docsOf)

for (const path of ENTRY_POINTS) {
  test(`${path} exports every type that its signatures mention`, () => {
    const exported = new Set(exportsOf(path).values())
    const missing = [...reachableFrom(path)].filter((one) => isType(one) && !exported.has(one) && !isInternal(one))
    assert.deepEqual(
      missing.map(({ name, module }) => `${name} of ${module.path}`),
      [],
    )
  })
}

test('types are followed through imports, parents and nested members', () => {
  const names = new Set(PUBLIC.map(({ name }) => name))
  for (const name of ['KeyValue', 'SpaceInfo', 'ReadOptions', 'TlsOptions', 'BucketInfo', 'ShardedWatch'])
    assert.ok(names.has(name), name)
})

test('every public declaration and member has a doc comment', () => {
  const lab = Array.from(exportsOf('src/lab.ts'), ([name, { module, start }]) => ({
    name: `${name} of ${module.path}`,
    text: docBefore(module, start),
  }))
  assert.deepEqual(
    [...DOCS, ...lab].filter(({ text }) => text === '').map(({ name }) => name),
    [],
  )
})

/** The application that the examples are excerpts of. An example may declare any of these names again. */
const APPLICATION = `
import type * as skein from 'skein'
import type * as edge from 'skein/edge'
import type { Codec } from 'skein'
import { codecs, eventStream, serveDevices, sessionStore, Skein } from 'skein'
import { openEdge } from 'skein/edge'
import { readEventStream } from 'skein/live'
import { gt, gte, lower, lt, lte, oneOf, startsWith, withDefault, words } from 'skein'
import { openNotary, verifyProof } from 'skein/proof'
import { z } from 'zod'
declare const photos: ReturnType<skein.Client['bucket']>, createReadStream: (path: string) => AsyncIterable<Uint8Array>
type User = { name: string }
type Mail = { to: string }
type Plan = { city: string }
type Request = skein.DeviceRequest & { session: { person?: string } }
declare const client: skein.Client, carts: skein.AvailableSpace, limiter: skein.RateLimiter
declare const users: skein.View<User>, settings: skein.View<string>, accounts: skein.View<number>, stock: typeof accounts
declare const invoices: skein.Table<{ status: string; month: string; total: number }>
declare const ada: skein.Entry<number>, bob: typeof ada, list: User[]
declare const mails: skein.JobQueue<Mail>, thumbnails: skein.JobQueue<string>
declare const reports: skein.View<string> & skein.JobQueue<{ kind: string }>
declare const notes: edge.Edge, notary: ReturnType<typeof openNotary>
declare const address: string, hostname: string, key: string, photo: string, proof: string, report: string
declare const secret: string, url: string, user: string
declare const migrate: () => Promise<void>, run: typeof migrate, schedule: typeof migrate, stopWork: () => void
declare const send: (mail: Mail) => Promise<void>, fetchToken: () => Promise<string>
declare const cache: { identity?: string; clear(): void }, file: { write(bytes: Uint8Array): Promise<void> }
declare const histogram: { observe(labels: object, value: number): void }
declare const app: { use(...handlers: unknown[]): void }, S3Client: new (options: object) => unknown
declare const session: ((options: object) => unknown) & { Store: abstract new () => object }
`

test('the examples in doc comments compile, and the main calls have one', () => {
  const examples = DOCS.flatMap(({ name, text }) =>
    Array.from(text.matchAll(/^```ts\n([^]*?)^```/gm), ([, code = '']) => ({ name, code })),
  )
  const main = `Skein.start Skein.connect Client.space StoreCalls.with KeyCalls.get KeyCalls.put KeyCalls.scan View.put
    View.update Transaction WatchCalls.watch LeaseCalls.grantLease CoordinationCalls.lock CoordinationCalls.queue
    CoordinationCalls.rateLimiter JobQueue.work codecs.json sessionStore openEdge`.split(/\s+/)
  assert.deepEqual(
    main.filter((name) => !examples.some((example) => example.name === name)),
    [],
  )

  // An example of an option is one property of an object.
  const bodyOf = (code: string): string => (/^\w+: /.test(code) ? `Skein.connect({ endpoints: [], ${code} })` : code)
  const functions = examples.map(({ name, code }) => `// ${name}\nvoid async function () {\n${bodyOf(code)}}`)
  const program = [APPLICATION, ...functions].join('\n')
  const directory = mkdtempSync(join(tmpdir(), 'skein-examples-'))
  try {
    mkdirSync(join(directory, 'node_modules'))
    symlinkSync(repository(), join(directory, 'node_modules', 'skein'))
    symlinkSync(join(repository(), 'node_modules', 'zod'), join(directory, 'node_modules', 'zod'))
    writeFileSync(join(directory, 'examples.mts'), program)
    const tsc = join(repository(), 'node_modules', 'typescript', 'bin', 'tsc')
    const flags = [
      '--strict',
      '--ignoreConfig',
      '--noEmit',
      '--skipLibCheck',
      '--module',
      'nodenext',
      '--target',
      'es2022',
    ]
    const { status, stdout } = spawnSync(process.execPath, [tsc, ...flags, 'examples.mts'], {
      cwd: directory,
      encoding: 'utf8',
    })
    const lines = program.split('\n')
    const errors = stdout.replaceAll(
      /^examples\.mts\((\d+),\d+\)/gm,
      (_, line: string) => lines[Number(line) - 1] ?? '',
    )
    assert.equal(status, 0, errors)
  } finally {
    rmSync(directory, { recursive: true, force: true })
  }
})
