/** A real agent refuses damaged, foreign, oversized and malformed files with their cause, in bounded memory. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { createCipheriv, hkdfSync, randomBytes } from 'node:crypto'
import { existsSync, mkdirSync, readdirSync, readFileSync, symlinkSync, truncateSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { constants, deflateRawSync } from 'node:zlib'
import { linkIdOf, markerOf, readLinkKey, type LinkKey } from '../../ops/node/sites/index.ts'
import { EMPTY } from '../../platform/base/index.ts'
import { BUNDLE, encodeCrdtMessage, type Change, type Payload, type BundleReport } from '../../protocol/wire/index.ts'
import { newestOf } from '../../replication/crdt/index.ts'
import { changeOf } from '../../replication/crdt/scripted-peers.testkit.ts'
import { startSkein, untilTrue } from '../cli.testkit.ts'
import { scratch, startSite, succeed, syncWords } from './site.testkit.ts'

const MIB = 2 ** 20
const MAX_RSS_BYTES = 300 * MIB

/** Seals as docs/internals/sites.md says, independently of the product's code. */
function seal({ secret, marker }: LinkKey, deflated: Uint8Array, direction = 'mars earth', version = 1): Buffer {
  const salt = randomBytes(32)
  const header = Buffer.concat([Buffer.from('SKEINBDL'), Buffer.of(version), salt])
  const key = hkdfSync('sha256', Buffer.from(secret, 'hex'), salt, `skein site ${marker} bundle ${direction}`, 32)
  const cipher = createCipheriv('aes-256-gcm', Buffer.from(key), Buffer.alloc(12)).setAAD(header)
  return Buffer.concat([header, cipher.update(deflated), cipher.final(), cipher.getAuthTag()])
}

/** 16 MiB that inflate to 16 GiB. */
function bomb(): Buffer {
  const block = deflateRawSync(Buffer.alloc(16 * MIB), { finishFlush: constants.Z_FULL_FLUSH })
  return Buffer.concat([...Array.from({ length: 1_024 }, () => block), deflateRawSync(EMPTY)])
}

function filesFor(key: LinkKey): { readonly good: Buffer; readonly bad: readonly (readonly [RegExp, Buffer])[] } {
  const base = new Map([[markerOf(key).run, 1]])
  let number = 0
  const content = (
    changes: readonly Change[],
    payload: Partial<Payload> = {},
    report: Partial<BundleReport> = {},
  ): Buffer => {
    const message = encodeCrdtMessage({ type: 'changes', changes })
    const delta = { type: 'delta', id: { incarnation: 1n, number: ++number }, base, end: newestOf(changes), message }
    return deflateRawSync(
      BUNDLE.encode({
        report: { tick: number, seen: 0, have: base, held: [], isDrained: false, ...report },
        payload: { ...delta, ...payload } as Payload,
      }),
    )
  }
  const put = changeOf(1, 'intruder')
  const sound = (): Buffer => content([put])
  const flipped = (at: number): Buffer => {
    const file = seal(key, sound())
    file.writeUInt8(file.readUInt8(at) ^ 1, at)
    return file
  }
  const forever = { type: 'put', timeMs: 0, bytes: EMPTY, endsMs: Number.MAX_SAFE_INTEGER } as const
  const bad = [
    [/not a bundle/, randomBytes(20 * MIB)],
    [/truncated/, seal(key, sound()).subarray(0, 50)],
    [/fails authentication/, seal(key, sound()).subarray(0, -1)],
    [/fails authentication/, flipped(20)],
    [/fails authentication/, flipped(60)],
    [/fails authentication/, seal({ ...key, secret: '0'.repeat(64) }, sound())],
    [/fails authentication/, seal({ ...key, marker: '0'.repeat(16) }, sound())],
    [/fails authentication/, seal(key, sound(), 'earth mars')],
    [/format 2: upgrade/, seal(key, sound(), 'mars earth', 2)],
    [/inflates to more than/, seal(key, bomb())],
    [/cannot be inflated/, seal(key, Buffer.of(7))],
    [/items of at least/, seal(key, deflateRawSync(Buffer.concat([Buffer.alloc(16), Buffer.alloc(100, 255)])))],
    [/above 2\^48/, seal(key, content([put], {}, { tick: Number.MAX_SAFE_INTEGER }))],
    [/lacks the marker/, seal(key, content([put], {}, { have: new Map() }))],
    [/its message has/, seal(key, content([put], { message: new Uint8Array(17 * MIB) }))],
    [/does not describe/, seal(key, content([put], { message: encodeCrdtMessage({ type: 'ask', vector: base }) }))],
    [/rejects it: .*depend on writes/, seal(key, content([put, changeOf(3, 'gap')]))],
    [/rejects it: .*TTL is too large/, seal(key, content([put, { ...changeOf(2, 'ttl'), effect: forever }]))],
    [/rejects it: .*unknown type/, seal(key, content([put, { ...changeOf(2, ''), cell: Uint8Array.of(77) }]))],
  ] as const
  return { good: seal(key, content([changeOf(1, 'guest', 8n)])), bad }
}

test('bad files are refused with their cause, change nothing, and do not hold up a good one', async (t) => {
  const root = scratch(t)
  const earth = await startSite(t, root, 'earth')
  const keyFile = join(root, 'mars.key')
  const own = ['--as', 'earth', '--space', 'crew', '--dir', earth.link, '--out', keyFile]
  await succeed('site', 'invite', 'mars', ...own, ...earth.at)
  const key = readLinkKey(keyFile)
  const incoming = join(root, 'carrier', linkIdOf(key), 'mars')
  mkdirSync(incoming, { recursive: true })
  const pathOf = (name: string | number): string => join(incoming, `${name}.bundle`)

  const { good, bad } = filesFor(key)
  for (const [i, [, bytes]] of bad.entries()) writeFileSync(pathOf(i), bytes)
  writeFileSync(pathOf('huge'), '')
  truncateSync(pathOf('huge'), 200 * MIB)
  execFileSync('mkfifo', [pathOf('pipe')])
  symlinkSync(pathOf('loop'), pathOf('loop'))
  mkdirSync(pathOf('directory'))
  writeFileSync(pathOf('good'), good)
  const before = readdirSync(incoming)

  const agent = startSkein(syncWords(earth, join(root, 'carrier'), '--every', '100ms'))
  await untilTrue('the first visit is over', () => existsSync(join(earth.link, 'status.json')))
  const causes = [...bad.map(([reason]) => reason), /has 209715200 bytes, the limit/, /it is empty/]
  const refusals = (): readonly string[] => agent.stderr().split('\n').slice(0, -1)
  await untilTrue(`all are refused`, () => refusals().length >= causes.length)
  for (const [i, reason] of causes.entries()) {
    const isNamed = i < bad.length && !reason.source.startsWith('rejects')
    assert.match(refusals().find((line) => (isNamed ? line.includes(`/${i}.bundle`) : reason.test(line))) ?? '', reason)
  }
  assert.equal(refusals().length, causes.length, agent.stderr())

  const names: string[] = []
  for await (const change of earth.crew.watch({ existing: true, once: true }))
    if ('name' in change) names.push(change.name)
  assert.deepEqual(names, ['guest'])
  assert.deepEqual([readdirSync(incoming), readdirSync(join(earth.link, 'in'))], [before, []])
  if (!existsSync(`/proc/${agent.pid}/status`)) return
  const peakBytes = 1_024 * Number(/VmHWM:\s*(\d+)/.exec(readFileSync(`/proc/${agent.pid}/status`, 'utf8'))?.[1])
  t.diagnostic(`the agent's peak memory: ${Math.round(peakBytes / MIB)} MiB`)
  assert.ok(peakBytes < MAX_RSS_BYTES)
})
