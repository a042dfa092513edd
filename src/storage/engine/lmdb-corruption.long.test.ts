/** A corrupt LMDB file never yields wrong data or an unexplained crash. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { closeSync, mkdirSync, mkdtempSync, openSync, readdirSync, readFileSync, rmSync, writeSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { groupId, logIndex, text, utf8, type Result } from '../../platform/base/index.ts'
import { drawsOf } from '../../lab/index.ts'
import { openNodeWorld } from '../../platform/world/node/index.ts'
import { SEED } from '../../platform/base/property-seed.testkit.ts'
import { Checker, type Image } from './checker.testkit.ts'
import { openEngine, type Engine } from './index.ts'
import { checkFile } from './lmdb-file.ts'
import { OVERFLOW } from './lmdb-pages.ts'
import { TREES } from './lmdb-databases.ts'
import { PROGRAM } from './workload.testkit.ts'

test('a pair corrupted while the engine runs fails its checksum, and others stay readable', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'skein-damage-'))
  const world = openNodeWorld({
    onFail: (violation) => {
      throw violation
    },
  })
  const options = {
    directory,
    checkpointBytes: 1 << 20,
    checkpointDelayMs: 1,
    maxOverlayBytes: 1 << 24,
    onPressure: () => undefined,
    onDurable: () => undefined,
  }
  const open = async (): Promise<Engine> => {
    const opened = await new Promise<Result<Engine>>((done) => openEngine('lmdb', world, options, done))
    assert.ok(opened.ok, opened.ok ? '' : opened.error.message)
    return opened.value
  }
  const close = (engine: Engine): Promise<unknown> => new Promise((done) => engine.close(done))
  try {
    const engine = await open()
    engine.applyBatch(groupId(1), logIndex(1), (writer) => {
      writer.put(utf8('balance'), utf8('one hundred'))
      writer.put(utf8('other'), utf8('sound'))
      writer.put(utf8('empty'), new Uint8Array(0))
      writer.put(utf8('key of'), utf8('a sound value'))
    })
    await new Promise((done) => engine.checkpoint(done))

    const path = join(directory, 'data.mdb')
    const bytes = readFileSync(path)
    const file = openSync(path, 'r+')
    const change = (from: string, to: string): void => {
      assert.ok(bytes.includes(from))
      for (let at = bytes.indexOf(from); at >= 0; at = bytes.indexOf(from, at + 1)) writeSync(file, to, at)
    }
    change('one hundred', '9')
    change('key of', 'kez of')
    closeSync(file)
    assert.equal(text(engine.get(utf8('other')) as Uint8Array), 'sound')
    assert.deepEqual(engine.get(utf8('empty'))?.length, 0)
    const damaged = { name: 'InvariantViolation', invariant: 'engine-value-sound' }
    assert.throws(() => engine.get(utf8('balance')), damaged)
    assert.throws(() => engine.peek?.(utf8('balance')), damaged)
    assert.throws(() => engine.scan(utf8('a'), utf8('c')).next(), damaged)
    assert.throws(() => engine.get(utf8('kez of')), damaged)
    await close(engine)
    // After an unclean shutdown, the next start checks the whole file, however large.
    assert.deepEqual(readdirSync(directory), ['data.mdb'])
    const checked = (wholeBytes: number): Promise<Result<void>> =>
      new Promise((done) => checkFile(world, path, TREES, wholeBytes, done))
    assert.ok((await checked(bytes.length - 1)).ok)
    assert.ok(!(await checked(bytes.length)).ok)
    const again = await new Promise<Result<Engine>>((done) => openEngine('lmdb', world, options, done))
    assert.ok(!again.ok && again.error.code === 'engine-damaged')
    assert.match(again.error.message, /data\.mdb is damaged: page \d+ should have values that fit their checksums$/)
  } finally {
    world.stop()
    rmSync(directory, { recursive: true, force: true })
  }
})

/** SKEIN_SEEDS=1000 makes ten times as many runs, and SKEIN_SEED selects others. */
const factor = Number(process.env['SKEIN_SEEDS'] ?? 100) / 100
const PAGE_BYTES = 4096

test('after any corruption, opening yields the written data or a clear error, and later writes are safe', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'skein-damage-'))
  try {
    const draws = drawsOf(SEED, 'damage', 'images')
    const LAST = 35
    mkdirSync(join(directory, 'data'))
    execFileSync(process.execPath, [PROGRAM, 'run', join(directory, 'data'), String(LAST)])
    const verify = readFileSync(join(directory, 'data', 'data.mdb'))
    const pages = verify.length / PAGE_BYTES
    const images: (Image & { readonly how: string })[] = []
    for (let run = 0; run < 25 * factor; run++) {
      const drawn = (what: number, below: number): number => draws.integer(run * 8 + what, below)
      const image = Buffer.from(verify)
      const kind = run % KINDS.length
      const page = drawn(0, run % 7 === 0 ? 2 : pages)
      const at = page * PAGE_BYTES + drawn(1, kind === 0 ? 200 : PAGE_BYTES)
      const change = KINDS[kind] as (typeof KINDS)[number]
      const changed = change(image, at, drawn(2, 255) + 1, drawn(3, pages) * PAGE_BYTES)
      images.push({
        image: changed,
        floor: LAST,
        last: LAST + 10,
        how: `image ${run}, page ${page}, ${at % PAGE_BYTES}`,
      })
    }
    // Changes the number of pages that a large value claims to have. Only freeing the value reads this number.
    for (let page = 2, left = 4; page < pages && left > 0; page++) {
      const at = page * PAGE_BYTES
      if (verify.readUInt16LE(at + 18) !== OVERFLOW) continue
      left--
      images.push({ image: flip(Buffer.from(verify), at + 22, 8), floor: LAST, last: LAST + 10, how: `value ${page}` })
    }
    const verdicts = await new Checker(directory).verdicts(images)
    const wrong = verdicts.flatMap((verdict, i) =>
      /^(\d+|Error: (engine-damaged|data-newer): .*data\.mdb.*)$/.test(verdict)
        ? []
        : [`${images[i]?.how}: ${verdict}`],
    )
    assert.deepEqual(wrong, [], `SKEIN_SEED=${SEED}`)
    assert.ok(verdicts.some((verdict) => verdict.startsWith('Error')) && verdicts.some((verdict) => verdict === '45'))
  } finally {
    rmSync(directory, { recursive: true, force: true })
  }
})

/** Kinds of disk corruption: a page header byte, any byte, a whole page, or a misdirected write. */
const KINDS: readonly ((image: Buffer, at: number, change: number, other: number) => Buffer)[] = [
  flip,
  flip,
  (image, at) => image.fill(0, at - (at % PAGE_BYTES), at - (at % PAGE_BYTES) + PAGE_BYTES),
  (image, at, _, other) => {
    image.copyWithin(at - (at % PAGE_BYTES), other, other + PAGE_BYTES)
    return image
  },
  (image, at) => image.subarray(0, at),
]

function flip(image: Buffer, at: number, change: number): Buffer {
  image[at] = (image[at] as number) ^ change
  return image
}
