/** The error of a download whose only replica is damaged. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { readdirSync, readFileSync, rmSync, statSync, truncateSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { temporaryDirectory } from '../../src/cli/cli.testkit.ts'
import { Skein } from '../../src/index.ts'
import { freePorts } from '../../src/platform/world/node/index.ts'

const SIZE_BYTES = 900_000

const overwriteAt = (at: number) => (path: string) => writeFileSync(path, readFileSync(path).fill(0, at, at + 100))
const DAMAGES: Readonly<Record<string, (path: string) => void>> = {
  start: overwriteAt(0),
  'second block': overwriteAt(70_000),
  middle: overwriteAt(SIZE_BYTES / 2),
  end: overwriteAt(SIZE_BYTES - 100),
  truncated: (path) => truncateSync(path, SIZE_BYTES / 2),
  missing: (path) => rmSync(path),
}

test('a download names the damage, wherever that is', async (t) => {
  const directory = temporaryDirectory()
  const [port] = await freePorts(1)
  const server = await Skein.start({ dataDirectory: directory.path, listen: `127.0.0.1:${port}`, thread: false })
  t.after(() => server.stop().then(() => directory.remove()))
  await server.ready({ featureLevel: true })
  await server.client.buckets.create('photos')
  const photos = server.client.bucket('photos')
  const seen = new Set<string>()
  for (const [key, damage] of Object.entries(DAMAGES)) {
    await photos.put(key, randomBytes(SIZE_BYTES))
    const blob = readdirSync(join(directory.path, 'files'), { recursive: true, encoding: 'utf8' })
      .map((name) => join(directory.path, 'files', name))
      .find((path) => !seen.has(path) && (statSync(path, { throwIfNoEntry: false })?.size ?? 0) >= SIZE_BYTES)
    assert.ok(blob !== undefined)
    seen.add(blob)
    damage(blob)
    const expected = { code: 'object-damaged', retryable: false, message: new RegExp(`"${key}" in the bucket photos`) }
    await assert.rejects(async () => (await photos.get(key))?.bytes(), expected, key)
  }
  const metrics = await (await fetch(`http://${server.address}/metrics`)).text()
  assert.match(metrics, /^(?=.*GetObject).*InternalError/m)
})
