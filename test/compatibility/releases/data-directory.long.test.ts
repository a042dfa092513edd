/** A data directory with any file in a newer format is rejected and left unchanged. */
import assert from 'node:assert/strict'
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { crc32 } from '../../../src/platform/base/index.ts'
import { Skein, SkeinError } from '../../../src/index.ts'
import { freePorts } from '../../../src/platform/world/node/index.ts'

/** For each kind of file, sets its format version to 99. */
const NEWER: readonly {
  readonly part: string
  readonly file: (directory: string) => string
  readonly change: (bytes: Buffer) => void
}[] = [
  {
    part: 'the identity',
    file: (directory) => join(directory, 'identity.json'),
    change(bytes) {
      const text = bytes.toString('latin1')
      const at = text.search(/(?<="format": )\d/)
      assert.ok(at > 0)
      bytes.write('9', at)
    },
  },
  {
    part: 'the log',
    file: (directory) => join(directory, 'log', readdirSync(join(directory, 'log')).toSorted()[0] as string),
    change(bytes) {
      bytes.writeUInt32LE(99, 12)
      bytes.writeUInt32LE(crc32(bytes.subarray(12, 32)), 8)
    },
  },
  {
    part: 'the engine',
    file: (directory) =>
      join(directory, 'engine', readdirSync(join(directory, 'engine')).find((name) => name.endsWith('.mdb')) as string),
    change(bytes) {
      const [first, second] = [0, 4_096]
      for (const page of [first, second]) bytes.writeUInt32LE(99, page + 28)
    },
  },
]

test('data of a newer version: the server does not start, says which file, and changes nothing', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'skein-newer-'))
  const [port] = await freePorts(1)
  const address = `127.0.0.1:${port}`
  const options = {
    name: 'S1',
    cluster: [{ name: 'S1', address }],
    listen: address,
    dataDirectory: join(directory, 'S1'),
    clusterKey: new Uint8Array(32).fill(3),
    electionTimeoutMs: 300,
  }
  try {
    {
      await using first = await Skein.start(options)
      await first.client.put('k', 'v')
    }
    for (const { part, file, change } of NEWER) {
      const path = file(options.dataDirectory)
      const whole = readFileSync(path)
      const newer = Buffer.from(whole)
      change(newer)
      writeFileSync(path, newer)
      const error = await Skein.start(options).then(
        () => undefined,
        (why: unknown) => why,
      )
      assert.ok(error instanceof SkeinError, `${part}: ${String(error)}`)
      assert.equal(error.code, 'data-newer', `${part}: ${error.message}`)
      assert.match(error.message, /has (?:LMDB's )?format \d+; this version knows up to \d/)
      assert.ok(error.message.includes(path), error.message)
      assert.deepEqual(readFileSync(path), newer, `${part} is left alone`)
      writeFileSync(path, whole)
    }
    await using again = await Skein.start(options)
    assert.equal(Buffer.from((await again.client.get('k'))?.value ?? []).toString(), 'v')
  } finally {
    rmSync(directory, { recursive: true, force: true })
  }
})
