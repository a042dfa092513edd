/** The tours of objects, and of what surrounds a store: its start, backups, migration, the notary and the checker. */
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { Redis } from 'ioredis'
import { Skein } from '../../../src/index.ts'
import { freePorts } from '../../../src/platform/world/node/index.ts'
import { run, startProcess } from '../../cleanup.ts'
import { SKEIN } from '../../cluster.ts'
import { BUCKET, connectS3 } from '../../objects/s3.ts'
import { pause } from '../../operations/row.ts'
import { startRedis } from '../../redis.ts'
import { encode, storeTickets, ticketsOf } from '../tickets.ts'
import { countOf, each, type Tour } from '../tour.ts'

/** Of the large object, for each unit of the tour's size. */
const SHARE_BYTES = 16_384

export const OBJECTS: Tour = {
  name: 'objects',
  guides: ['object-storage', 's3-clients'],
  size: 50,
  async client({ client, space, size, read, write }) {
    const tickets = ticketsOf(size)
    await client.buckets.create(space)
    const bucket = client.bucket(space)
    const large = Buffer.alloc(size * SHARE_BYTES, encode(tickets[0] as (typeof tickets)[0]))
    await write('put', size, () => each(tickets, (one) => bucket.put(one.id, encode(one))))
    await read('get', size, () => each(tickets, async ({ id }) => (await bucket.get(id))?.text()))
    await read('list', size, () => countOf(bucket.list()))
    await write('16 KiB of a large put', size, async () => void (await bucket.put('large', large)))
    await read('16 KiB of a large get', size, async () => (await (await bucket.get('large'))?.bytes())?.length)
    await write('delete', size, () => each(tickets, ({ id }) => bucket.delete(id)))
  },
  async network({ client, endpoint, space, size, read, write }) {
    const tickets = ticketsOf(size)
    await client.buckets.create(BUCKET)
    const s3 = connectS3({ endpoints: [endpoint], signer: await client.accessKeys.create() })
    await write('put by S3', size, () => each(tickets, (one) => s3.put(space + one.id, Buffer.from(encode(one)))))
    await read('get by S3', size, () => each(tickets, ({ id }) => s3.read(space + id)))
    s3.close()
  },
  async command({ client, space, size, read, write, skein, directory }) {
    const file = join(directory, 'large')
    writeFileSync(file, Buffer.alloc(size * SHARE_BYTES, space))
    await client.buckets.create(space)
    await each(ticketsOf(size), (one) => client.bucket(space).put(one.id, encode(one)))
    await read('list', size, async () => void (await skein('object', 'list', space)))
    await write('16 KiB of a large put', size, async () => void (await skein('object', 'put', file, space)))
  },
}

/** Runs a script in a new process. It has the tour's directory as `directory`. */
const runScript = async (directory: string, script: string): Promise<void> =>
  void (await run(process.execPath, [
    '--input-type=module',
    '-e',
    `const directory = process.argv[1]; ${script}`,
    directory,
  ]))

const BUNDLE = new URL('../../../lib/index.js', import.meta.url).href
const REOPEN = 'a script that reads one key'

export const START: Tour = {
  name: 'start',
  guides: ['embedding', 'testing'],
  size: 500,
  async embedded({ size, read, directory }) {
    const skein = Skein.open({ dataDirectory: directory })
    await skein.start()
    await (await storeTickets(skein.client, ticketsOf(size))).index(['status']).build()
    await skein.stop()
    const get = (options: string) => () =>
      runScript(directory, `await (await import('${BUNDLE}')).Skein.open(${options}).client.get('key')`)
    await read(REOPEN, 1, get('{ dataDirectory: directory }'))
    await read('the same with a temporary store', 1, get('{ temporary: true }'))
  },
  async SQLite({ read, directory }) {
    const open = "new (await import('node:sqlite')).DatabaseSync(directory + '/peer.db')"
    await read(REOPEN, 1, () => runScript(directory, `${open}.prepare('SELECT * FROM sqlite_schema').get()`))
  },
}

export const TRANSFER: Tour = {
  name: 'transfer',
  guides: ['migration'],
  size: 300,
  async command({ client, space, size, read, write, skein, directory }) {
    const file = join(directory, 'backup.skein')
    await storeTickets(client, ticketsOf(size))
    await read('backup', size, async () => void (await skein('backup', 'create', file, '--space', space)))
    await write('restore', size, async () => void (await skein('restore', file, '--space', `${space}r`)))
    const source = await startRedis().catch(() => undefined)
    if (source === undefined) return
    const redis = new Redis(source.port, '127.0.0.1', { enableAutoPipelining: true })
    await each(ticketsOf(size), (one) => redis.set(`old:${one.id}`, encode(one)))
    redis.disconnect()
    const url = `redis://127.0.0.1:${source.port}`
    await write('import from Redis', size, async () => void (await skein('import', 'redis', 'old:', '--url', url)))
    await source.stop()
  },
}

export const NOTARY: Tour = {
  name: 'notary',
  guides: ['audit-log'],
  size: 200,
  async command({ client, endpoint, space, size, read, skein, directory }) {
    await storeTickets(client, ticketsOf(size))
    const listen = `127.0.0.1:${(await freePorts(1))[0]}`
    await read('sign', size, async () => {
      const args = [SKEIN, 'notary', 'run', '--dir', directory, '--listen', listen, '--space', space]
      const notary = startProcess(process.execPath, [...args, '--endpoints', endpoint], 'ignore')
      // A checkpoint's second line is the number of signed changes.
      const signed = async (): Promise<number> =>
        fetch(`http://${listen}/checkpoint`).then(
          async (response) => Number((await response.text()).split('\n')[1]),
          () => 0,
        )
      while (!((await signed()) >= size)) await pause(100)
      notary.kill('SIGTERM')
      await once(notary, 'exit')
    })
    await read('audit', size, async () => void (await skein('notary', 'audit', '--dir', directory)))
  },
}

export const CHECKER: Tour = {
  name: 'checker',
  guides: ['history-checking'],
  size: 1_000,
  async command({ size, read, skein, directory }) {
    const file = join(directory, 'history.jsonl')
    const events = Array.from({ length: size }, (_, value) => [
      { process: 0, type: 'invoke', f: 'write', value },
      { process: 1, type: 'invoke', f: 'read' },
      { process: 0, type: 'ok', f: 'write', value },
      { process: 1, type: 'ok', f: 'read', value },
    ])
    writeFileSync(file, events.flatMap((group) => group.map((event) => JSON.stringify(event))).join('\n'))
    await read('a write and a read', size, async () => void (await skein('lab', 'check', file)))
  },
}
