/** A server that finds two data files and no pointer to one keeps both until it has recovered every space. */
import assert from 'node:assert/strict'
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { Skein } from '../../src/index.ts'
import { EMPTY, text } from '../../src/platform/base/index.ts'
import { freePorts } from '../../src/platform/world/node/index.ts'

const WRITES = 60

for (const space of ['default', 'orders'])
  test(`a start from a data file that is outdated for ${space} is refused, and keeps the newer one`, async (t) => {
    const dataDirectory = mkdtempSync(join(tmpdir(), 'skein-outdated-'))
    t.after(() => rmSync(dataDirectory, { recursive: true, force: true }))
    const file = (name: string): string => join(dataDirectory, 'engine', name)
    const [port] = await freePorts(1)
    const tuning = { keepEntries: WRITES / 3, checkpointDelayMs: 1 }
    const withServer = async (use: (server: Awaited<ReturnType<typeof Skein.start>>) => Promise<unknown>) => {
      const server = await Skein.start({ dataDirectory, listen: `127.0.0.1:${port}`, tuning })
      try {
        await use(server)
      } finally {
        await server.stop()
      }
    }

    await withServer(async ({ client }) => client.spaces.create('orders'))
    const outdated = readFileSync(file('data.mdb'))
    await withServer(async ({ client, address }) => {
      await client.maintenance.defragment(address)
      for (let i = 1; i <= WRITES; i++) await client.space(space).put('last', String(i))
    })
    // The shutdown has checkpointed, so this run truncates the log however slow the disk is.
    await withServer(async ({ client }) => client.space(space).put('last', 'kept'))
    writeFileSync(file('data.mdb'), outdated)
    rmSync(file('current'))
    await assert.rejects(
      withServer(async () => Promise.resolve()),
      { code: 'engine-damaged', message: /data-1\.mdb may have them/, hint: /current/ },
    )

    writeFileSync(file('current'), 'data-1.mdb')
    await withServer(async ({ client }) =>
      assert.equal(text((await client.space(space).get('last'))?.value ?? EMPTY), 'kept'),
    )
    assert.equal(existsSync(file('data.mdb')), false)
  })
