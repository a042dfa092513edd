/**
 * Unit tests of the console's logic: folders, formats, diffs, URLs and copyable shell commands. The sources are bundled
 * first, because they are not compiled for Node.js.
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { before, test } from 'node:test'
import { build } from 'esbuild'
import fc from 'fast-check'
import { SEED } from '../../src/platform/base/property-seed.testkit.ts'
import { compareBytes, latin1, text, utf8 } from '../../src/platform/base/index.ts'
import { parseTxn } from '../../src/cli/data/txn-input.ts'
import { type Client, prefixEnd } from '../../src/client/index.ts'
import type { KeyValue } from '../../src/protocol/etcd/index.ts'
import { repository } from '../architecture/sources.ts'

type KeyRange = { readonly key: Uint8Array; readonly rangeEnd: Uint8Array }
type List = (range: KeyRange, limit: number) => Promise<{ readonly kvs: readonly KeyValue[]; readonly more: boolean }>
type Entry = { readonly name: Uint8Array; readonly isFolder: boolean }
type Listing = { readonly entries: readonly Entry[]; readonly hasMore: boolean }
type Route = { readonly view: string; readonly space: string; readonly place: Uint8Array; readonly item?: Uint8Array }
type Line = { readonly kind: 'same' | 'removed' | 'added'; readonly text: string }
type Parts = {
  listFolder(
    keyspace: { readonly list: List },
    request: { readonly prefix: Uint8Array; readonly ranges: readonly KeyRange[]; readonly most: number },
  ): Promise<Listing>
  listObjects(
    buckets: Pick<Client['buckets'], 'listObjects'>,
    place: { readonly bucket: string; readonly folder: string },
    most: number,
    signal: AbortSignal,
  ): ReturnType<Client['buckets']['listObjects']>
  publicUrl(object: { readonly bucket: string; readonly key: string }): string
  downloadUrl(cluster: object, object: { readonly bucket: string; readonly key: string }): Promise<string>
  prettyPrintJson(json: string): string
  editableText(bytes: Uint8Array): string | undefined
  diffLines(before: string, after: string): readonly Line[]
  hrefOf(route: Route): string
  readRoute(hash: string): Route
  readKeyHistory(
    client: {
      readonly history: (asked: { readonly newestFirst: boolean }) => AsyncIterable<{ readonly kv: KeyValue }>
    },
    request: { readonly ranges: readonly object[]; readonly filter: object; readonly most: number },
    signal: AbortSignal,
  ): Promise<{ readonly changes: readonly { readonly kv: KeyValue }[]; readonly hasMore: boolean }>
  commandOf(parts: { readonly words: readonly string[]; readonly keys: readonly Uint8Array[] }): string | undefined
  adviceIn(text: string): { readonly advice: string; readonly command?: string }
  saveCommand(space: string, key: Uint8Array, value: Uint8Array, base: undefined): string | undefined
}

let parts: Parts
before(async () => {
  // URLs are resolved against the page's.
  Object.assign(globalThis, { location: new URL('http://localhost/console/') })
  const names = [
    'advice.ts',
    'key-listing.ts',
    'object-listing.ts',
    'format.ts',
    'diff.ts',
    'key-history.ts',
    'route.ts',
    'command.tsx',
    'compare-and-swap.ts',
  ]
  const { outputFiles } = await build({
    stdin: {
      contents: names.map((name) => `export * from './${name}'`).join('\n'),
      resolveDir: join(repository(), 'web', 'console'),
    },
    bundle: true,
    write: false,
    format: 'esm',
    platform: 'browser',
    jsx: 'automatic',
    jsxImportSource: 'preact',
  })
  const code = Buffer.from(outputFiles[0]?.contents ?? []).toString('base64')
  parts = (await import(`data:text/javascript;base64,${code}`)) as Parts
})

/** A store with these keys, which counts how often it is read. */
function storeOf(keys: readonly string[]): { readonly list: List; readonly reads: () => number } {
  const sorted = keys.map((key) => utf8(key)).toSorted(compareBytes)
  let reads = 0
  return {
    reads: () => reads,
    list({ key, rangeEnd }, limit) {
      reads++
      const hasEnd = rangeEnd.length !== 1 || rangeEnd[0] !== 0
      const found = sorted.filter((one) => compareBytes(one, key) >= 0 && (!hasEnd || compareBytes(one, rangeEnd) < 0))
      const others = { value: new Uint8Array(), createRevision: 1, modRevision: 1, version: 1, lease: 0n }
      const kvs = found.slice(0, limit).map((key) => Object.assign({ key }, others))
      return Promise.resolve({ kvs, more: found.length > limit })
    },
  }
}

const folder = (name: string) => {
  const prefix = utf8(name)
  return { prefix, ranges: [{ key: prefix, rangeEnd: prefixEnd(prefix) }], most: 100 }
}

const shown = ({ entries }: Listing): string[] => entries.map(({ name }) => text(name))

test('a folder has each key and each folder in it once, in order', async () => {
  const name = fc.string({ unit: fc.constantFrom('a', 'b', '/', '0'), minLength: 1, maxLength: 6 })
  await fc.assert(
    fc.asyncProperty(
      fc.uniqueArray(name, { maxLength: 60 }),
      fc.constantFrom('', 'a', 'a/', 'b/a/'),
      async (keys, at) => {
        const inside = keys.filter((key) => key.startsWith(at)).toSorted()
        const expected = [...new Set(inside.map((key) => at + key.slice(at.length).replace(/\/.*/s, '/')))]
        const listing = await parts.listFolder(storeOf(keys), folder(at))
        assert.deepEqual(shown(listing), expected)
        assert.equal(listing.hasMore, false)
      },
    ),
    { seed: SEED },
  )
})

test('a folder costs a read, however many keys it has', async () => {
  const keys = ['a', 'b', 'c'].flatMap((folder) => Array.from({ length: 3_000 }, (_, i) => `${folder}/${i}`))
  const store = storeOf(keys)
  const listing = await parts.listFolder(store, folder(''))
  assert.deepEqual(shown(listing), ['a/', 'b/', 'c/'])
  assert.ok(store.reads() <= 4, `${store.reads()} reads`)
  const first = await parts.listFolder(store, folder('a/'))
  assert.deepEqual([first.entries.length, first.hasMore], [100, true])
})

test('all objects of a folder can be shown despite the server’s page limit', async () => {
  const all = Array.from({ length: 2_500 }, (_, i) => ({ key: `2026/${10_000 + i}` }))
  const buckets: Pick<Client['buckets'], 'listObjects'> = {
    listObjects(_bucket, { prefix = '', after = '', limit = 0 } = {}) {
      const rest = all.filter(({ key }) => key.startsWith(prefix) && key > after)
      const entries = rest.slice(0, Math.min(limit, 1_000))
      const last = entries.at(-1)
      return Promise.resolve({ entries, ...(last && entries.length < rest.length && { next: last.key }) })
    },
  }
  for (const most of [100, 1_600, 3_200]) {
    const place = { bucket: 'photos', folder: '2026/' }
    const { entries, next } = await parts.listObjects(buckets, place, most, new AbortController().signal)
    assert.deepEqual([entries, next !== undefined], [all.slice(0, most), most < all.length])
  }
})

test('an object whose path browsers would normalise is not downloaded, and a command is suggested', async () => {
  const buckets = { presign: async () => Promise.resolve('/signed') }
  const cluster = { servers: [], client: () => ({ buckets }) }
  for (const key of ['..', './a', 'a/../b', 'a/.']) {
    const isAdvice = (error: Error) =>
      error.message.startsWith(`type skein object get photos/${key} FILE instead, because`)
    assert.throws(() => parts.publicUrl({ bucket: 'photos', key }), isAdvice)
    await assert.rejects(parts.downloadUrl(cluster, { bucket: 'photos', key }), isAdvice)
  }
})

test('the history page reads no more changes than it shows', async () => {
  const others = { key: utf8('a'), value: new Uint8Array(), createRevision: 1, version: 1, lease: 0n }
  let read = 0
  const client = {
    async *history({ newestFirst }: { readonly newestFirst: boolean }) {
      assert.ok(newestFirst)
      for (; read < 100_000; read++) yield { kv: { ...others, modRevision: 100_000 - read } }
    },
  }
  const asked = { ranges: [{ prefix: '' }], filter: { words: '', withQueues: false }, most: 20 }
  const { changes, hasMore } = await parts.readKeyHistory(client, asked, new AbortController().signal)
  assert.deepEqual([changes.length, changes[0]?.kv.modRevision, hasMore, read], [20, 100_000, true, 20])
})

test('reformatted JSON keeps its strings and numbers', () => {
  fc.assert(
    fc.property(fc.json(), (json) => {
      const laidOut = parts.prettyPrintJson(json)
      assert.deepEqual(JSON.parse(laidOut), JSON.parse(json))
      assert.equal(laidOut.replaceAll(/\s/g, ''), json.replaceAll(/\s/g, ''))
    }),
    { seed: SEED },
  )
  assert.equal(
    parts.prettyPrintJson('{"id":1234567890123456789,"none":[]}'),
    '{\n  "id": 1234567890123456789,\n  "none": []\n}',
  )
})

test('a value is editable as text only if it round-trips through the page', () => {
  for (const text of ['a\nb', '\ufeffa']) assert.equal(parts.editableText(utf8(text)), text)
  for (const bytes of [utf8('a\r\nb'), utf8('a\0'), Uint8Array.of(0xff)])
    assert.equal(parts.editableText(bytes), undefined)
})

test('a diff contains both texts', () => {
  const lines = fc.array(fc.constantFrom('a', 'b', 'c', ''), { minLength: 1, maxLength: 12 })
  fc.assert(
    fc.property(lines, lines, (old, fresh) => {
      const found = parts.diffLines(old.join('\n'), fresh.join('\n'))
      const without = (kind: Line['kind']): string[] =>
        found.filter((line) => line.kind !== kind).map(({ text }) => text)
      assert.deepEqual([without('added'), without('removed')], [old, fresh])
    }),
    { seed: SEED },
  )
  const kinds = parts.diffLines('a\nb\nc\nd', 'a\nc\nx\nd').map(({ kind }) => kind)
  assert.deepEqual(kinds, ['same', 'removed', 'same', 'added', 'same'])
})

test('a view’s URL round-trips for any name', () => {
  const names = fc.uint8Array({ maxLength: 12 })
  fc.assert(
    fc.property(names, fc.option(names, { nil: undefined }), (place, item) => {
      const hasItem = item !== undefined && item.length > 0
      const route = { view: 'data', space: 'orders', place: place.slice(), ...(hasItem && { item: item.slice() }) }
      const read = parts.readRoute(parts.hrefOf(route))
      const plain = ({ place, item, ...others }: Route): unknown => [others, latin1(place), item && latin1(item)]
      assert.deepEqual(plain(read), plain(route))
    }),
    { seed: SEED },
  )
})

/** Runs commands with a `skein` that prints what it gets. */
function inShell(skein: string, commands: readonly string[]): readonly string[] {
  const script = [`skein() { ${skein}; }`, ...commands.flatMap((command) => [command, String.raw`printf '\1'`])].join(
    '\n',
  )
  return execFileSync('sh', { input: script, encoding: 'utf8' }).split('\u0001').slice(0, -1)
}

const HOSTILE = [
  '',
  ' ',
  "it's",
  '$HOME `id` $(id)',
  '-x',
  '--hex',
  '!x',
  'a\nb',
  '\u202ex',
  'ü',
  '"',
  '\\',
  '*',
  '~',
  '#a',
  'a) = "1"',
]

test('names in a suggested command survive shell parsing', () => {
  const anything = fc.sample(fc.string({ unit: 'binary', maxLength: 8 }), { numRuns: 100, seed: 7 })
  const names = [...HOSTILE, ...anything]
  const commands = names.map((name) => parts.commandOf({ words: ['get'], keys: [utf8(name)] }) ?? assert.fail())
  const told = inShell(String.raw`printf '%s\0' "$@"`, commands).map((words) => words.split('\0').slice(0, -1))
  for (const [i, words] of told.entries()) {
    const last = words.at(-1) ?? assert.fail()
    const read = words.includes('--hex') && words[1] === '--hex' ? Buffer.from(last, 'hex').toString() : last
    assert.equal(read, names[i])
    assert.ok(!last.startsWith('-') || words.at(-2) === '--', commands[i])
    assert.doesNotMatch(commands[i] ?? '', /\p{Cc}|\p{Cf}/u)
  }
})

test('the suggested save command writes the same value', () => {
  const anything = fc.sample(fc.string({ unit: 'binary', minLength: 1, maxLength: 8 }), { numRuns: 100, seed: 7 })
  const names = [...HOSTILE.filter((name) => name !== ''), ...anything]
  const commands = names.map((name) => parts.saveCommand('default', utf8(name), utf8(name), undefined) ?? assert.fail())
  for (const [i, input] of inShell('cat', commands).entries()) {
    const { compare, success } = parseTxn(input)
    const [operation] = success
    assert.equal(text(compare[0]?.key ?? new Uint8Array()), names[i])
    assert.ok(operation?.type === 'put', input)
    assert.deepEqual([text(operation.put.key), text(operation.put.value)], [names[i], names[i]])
  }
})

test('only a whole command is offered to be copied', () => {
  const join = 'Start it there with skein server --join, or remove it:'
  assert.deepEqual(parts.adviceIn(`${join} skein member remove a1`), {
    advice: join,
    command: 'skein member remove a1',
  })
  for (const text of [
    'Pass a reachable address with --endpoints, or run skein doctor where the servers run.',
    'Nothing to do: skein member list shows the voters.',
    'replace the server: skein member replace OLD NEW HOST:PORT, then start the new one',
  ])
    assert.deepEqual(parts.adviceIn(text), { advice: text })
})
