/** A full quota in the object metadata space must not prevent freeing space. */
import assert from 'node:assert/strict'
import { text, utf8 } from '../platform/base/index.ts'
import { connectClient } from '../client/index.ts'
import { contentOf, filesOf, clusterTest } from '../objects/placement-groups/sim-cluster.testkit.ts'

const DAY_MS = 600_000
const AT_ONCE = 20
const FULL = 507
const VERSIONING = '<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>'
const RULE =
  '<LifecycleConfiguration><Rule><Status>Enabled</Status><Filter><Prefix></Prefix></Filter>' +
  '<Expiration><ExpiredObjectDeleteMarker>true</ExpiredObjectDeleteMarker></Expiration></Rule></LifecycleConfiguration>'

clusterTest(
  'after delete markers fill the quota, version deletes and lifecycle expiration still work',
  { servers: 1, seed: 1, quotaBytes: 150_000, dayMs: DAY_MS },
  async ({ ask, simulation, cluster }) => {
    const put = { method: 'PUT', path: '/photos/large', body: contentOf(5_000, 1) }
    const list = async (): Promise<string> => text((await ask(0, { method: 'GET', path: '/photos?versions' })).body)
    assert.equal((await ask(0, { method: 'PUT', path: '/photos?versioning', body: utf8(VERSIONING) })).status, 200)
    assert.equal((await ask(0, put)).status, 200)
    const large = /<VersionId>(\w+)/.exec(await list())?.[1]

    let statuses: readonly number[] = []
    for (let i = 0; !statuses.includes(FULL); i += AT_ONCE) {
      assert.ok(i < 5_000, 'the quota is never reached')
      const names = Array.from({ length: AT_ONCE }, (_, at) => `/photos/${i + at}`)
      const answers = await Promise.all(names.map(async (path) => ask(0, { method: 'DELETE', path })))
      statuses = answers.map(({ status }) => status)
    }
    assert.equal((await ask(0, put)).status, FULL)
    // This delete frees a blob, and must write a record of that.
    assert.equal((await ask(0, { method: 'DELETE', path: `/photos/large?versionId=${large}` })).status, 204)
    assert.equal((await ask(0, { method: 'PUT', path: '/photos?lifecycle', body: utf8(RULE) })).status, 200)

    const client = simulation.process('client')
    while ((await list()).includes('<DeleteMarker>')) {
      assert.ok(simulation.nowMs < 600_000, 'the rule does not end the markers')
      for (const { clock } of [client, ...cluster.servers.map(({ process }) => process)]) clock.leap(DAY_MS / 4)
      await simulation.sleep(5_000)
    }
    // Deleted data counts until the history is compacted.
    while ((await ask(0, put)).status !== 200) {
      assert.ok(simulation.nowMs < 900_000, 'the room is not free again')
      await simulation.sleep(1_000)
    }
  },
)

clusterTest(
  'at a full quota, blobs can move, uploads can be aborted and versioning can be suspended',
  { servers: 4, seed: 12, quotaBytes: 1_000_000 },
  async ({ ask, simulation, cluster }) => {
    assert.equal((await ask(0, { method: 'PUT', path: '/photos?versioning', body: utf8(VERSIONING) })).status, 200)
    for (let i = 0; i < 6; i++)
      assert.equal((await ask(0, { method: 'PUT', path: `/photos/large${i}`, body: contentOf(40_000, i) })).status, 200)
    const begun = text((await ask(0, { method: 'POST', path: '/photos/upload?uploads' })).body)
    const fill = async (method: string, isFull: (statuses: readonly number[]) => boolean): Promise<void> => {
      for (let i = 0, statuses: readonly number[] = []; i === 0 || !isFull(statuses); i++) {
        assert.ok(i < 500, 'the quota is never reached')
        const names = Array.from({ length: 40 }, (_, at) => `/photos/${method}/${i}/${at}`)
        const more = method === 'PUT' ? { body: contentOf(1_000, i) } : {}
        statuses = await Promise.all(names.map(async (path) => (await ask(0, { method, path, ...more })).status))
      }
    }
    await fill('PUT', (statuses) => statuses.includes(FULL))
    await fill('DELETE', (statuses) => statuses.every((status) => status === FULL))
    const upload = /<UploadId>([^<]+)/.exec(begun)?.[1]
    assert.equal((await ask(0, { method: 'DELETE', path: `/photos/upload?uploadId=${upload}` })).status, 204)
    const suspended = utf8(VERSIONING.replace('Enabled', 'Suspended'))
    assert.equal((await ask(0, { method: 'PUT', path: '/photos?versioning', body: suspended })).status, 200)

    const going = cluster.servers.find((server) => filesOf(server).length > 0)
    const memberId = going?.running?.memberId
    assert.ok(going !== undefined && memberId !== undefined)
    const { world } = simulation.process('client')
    const client = connectClient(world, { endpoints: cluster.endpoints, timeoutMs: 30_000 })
    await client.spaces.drain(memberId)
    client.close()
    const untilMs = simulation.nowMs + 300_000
    while (filesOf(going).length > 0) {
      assert.ok(simulation.nowMs < untilMs, `${filesOf(going).length} files stay on the server`)
      await simulation.sleep(1_000)
    }
  },
)
