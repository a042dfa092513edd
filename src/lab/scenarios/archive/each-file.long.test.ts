/** Deletes or damages each file of a small archive in turn. A restore is complete, or refused with a command that works. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Client } from '../../../client/index.ts'
import { initTarget } from '../../../ops/archive/index.ts'
import { SkeinError } from '../../../platform/base/index.ts'
import { beginStore, onSite, textOf, warningsOf } from './site.testkit.ts'
import type { Site } from './site.ts'

const PHOTOS = ['cat', 'dog'] as const
const contentOf = (name: string): string => `${name}, `.repeat(60_000)
/** Each was confirmed by `archived()`, in this order. */
const KEYS = ['order', 'january', 'february', 'march', 'april'] as const

type History = { readonly files: ReadonlyMap<string, Uint8Array>; readonly confirmedMs: readonly number[] }

/** It has objects, a record with pieces, a break, and an image that the records could replace. */
async function makeHistory(site: Site, end: 'stop' | 'kill'): Promise<History> {
  const { machine, client } = await beginStore(site)
  const nowMs = (): number => machine.process.world.clock.wallMs()
  const confirmedMs = [nowMs()]
  const confirm = async (key: string, value: string = 'paid'): Promise<void> => {
    await site.simulation.sleep(500)
    await client.put(key, value)
    await client.maintenance.archived()
    confirmedMs.push(nowMs())
  }
  await client.buckets.create('photos')
  for (const name of PHOTOS) await client.bucket('photos').put(name, contentOf(name))
  await confirm('january')
  await site.start(machine, { backup: false })
  await site.start(machine)
  await confirm('february')
  await client.compact((await client.put('erased', '')).revision, { physical: true })
  await client.maintenance.defragment(machine.address)
  await site.simulation.sleep(15_000)
  await confirm('march', 'x'.repeat(1_200_000))
  await confirm('april')
  await (end === 'stop' ? site.stop(machine) : site.kill(machine))
  await site.simulation.sleep(1_000)
  assert.equal([...site.bucket.files.keys()].filter((name) => name.includes('/images/')).length, 3)
  return { files: new Map(site.bucket.files), confirmedMs }
}

async function missingKeys(client: Client, keys: readonly string[]): Promise<readonly string[]> {
  const values = await Promise.all(keys.map(async (key) => textOf(client, key)))
  return keys.filter((_, at) => values[at] === undefined)
}

async function unreadablePhotos(client: Client): Promise<number> {
  const read = async (name: string) => (await client.bucket('photos').get(name))?.text()
  const texts = await Promise.all(PHOTOS.map(async (name) => read(name).catch(() => undefined)))
  return PHOTOS.filter((name, at) => texts[at] !== contentOf(name)).length
}

async function checkRestore(site: Site, { confirmedMs }: History, name: string): Promise<string> {
  await assert.rejects(initTarget(site.filesOn(site.addMachine()), true), { code: 'already-exists' }, name)
  const next = site.addMachine()
  const started = await site.launch(next)
  if (started.ok) {
    const client = site.connect(next)
    assert.deepEqual(await missingKeys(client, KEYS), [], name)
    const lost = await unreadablePhotos(client)
    assert.equal(lost, name.includes('/chunks/') ? 1 : 0, name)
    if (lost > 0) assert.ok(warningsOf(next).includes('backup-incomplete'), name)
    await client.maintenance.archived()
    client.close()
    site.kill(next)
    return lost > 0 ? 'without an object' : 'complete'
  }
  site.kill(next)
  assert.equal(started.error.code, 'backup-damaged', `${name}: ${started.error.message}`)
  const atMs = Date.parse(/--at (\S+)`/.exec(started.error.hint)?.[1] ?? '')
  assert.ok(atMs > 0, `${name}: ${started.error.hint}`)
  const { machine } = await site.restore(atMs).catch((error: unknown) => {
    throw error instanceof SkeinError ? new Error(`${name}: the command fails: ${error.message}`) : error
  })
  await site.start(machine, { backup: undefined })
  const client = site.connect(machine)
  const expected = KEYS.filter((_, at) => (confirmedMs[at] ?? 0) <= atMs)
  assert.deepEqual(await missingKeys(client, expected), [], name)
  client.close()
  site.kill(machine)
  return 'refused'
}

async function harmEachFile(end: 'stop' | 'kill', harm: 'deleted' | 'emptied' | 'flipped'): Promise<void> {
  await onSite({}, async (site) => {
    const history = await makeHistory(site, end)
    const { files } = site.bucket
    const names = [...history.files.keys()].toSorted()
    // ARCHIVE-48. Nothing shows that a crashed writer's last record has existed.
    const unwitnessed = end === 'kill' && harm === 'deleted' && names.findLast((name) => name.includes('/log/'))
    const outcomes = new Set<string>()
    for (const name of names.filter((one) => one !== unwitnessed)) {
      files.clear()
      for (const [path, bytes] of history.files) files.set(path, bytes)
      if (harm === 'deleted') files.delete(name)
      else if (harm === 'emptied') files.set(name, new Uint8Array())
      else site.bucket.flip(name, (files.get(name)?.length ?? 0) >> 1)
      outcomes.add(await checkRestore(site, history, name))
      await site.simulation.sleep(1_000)
    }
    assert.deepEqual([...outcomes].toSorted(), ['complete', 'refused', 'without an object'])
  })
}

test('after a stop, no deleted file makes a restore empty or older', async () => harmEachFile('stop', 'deleted'))
test('after a crash, no deleted file makes a restore empty or older', async () => harmEachFile('kill', 'deleted'))
test('no flipped bit makes a restore empty or older', async () => harmEachFile('kill', 'flipped'))
test('no emptied file makes a restore empty or older', async () => harmEachFile('kill', 'emptied'))
