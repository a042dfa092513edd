/**
 * A snapshot in etcd's format has the same data as a backup. `test/etcd-files.long.test.ts` loads it into real etcd.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { compareBytes, concatBytes, crc32, text, toHex } from '../../../platform/base/index.ts'
import { codecs, connectClient, type Client } from '../../../client/index.ts'
import { createSimCluster, createSimulation } from '../../../lab/index.ts'
import { replicaPrefix } from '../../../storage/mvcc/index.ts'
import { backupOfEtcd } from '../../../replication/replica/index.ts'
import { createBackupDecoder, openBolt, type BackupPair } from '../../../protocol/wire/index.ts'
import { yieldMacrotask } from '../../../platform/world/node/index.ts'
import { HOME_SPACE } from '../groups/home-group.ts'

async function received(client: Client, format: 'skein' | 'etcd'): Promise<Uint8Array> {
  const parts: Uint8Array[] = []
  for await (const { bytes } of client.maintenance.snapshot(undefined, format)) parts.push(bytes)
  return concatBytes(parts)
}

/** A backup's key, version and lease records, without per-server state. */
function recordsIn(backup: Uint8Array): readonly string[] {
  const own = toHex(replicaPrefix(HOME_SPACE))
  const records: string[] = []
  const onPairs = (pairs: readonly BackupPair[]): void => {
    for (const { key, value } of pairs) if (!toHex(key).startsWith(own)) records.push(`${toHex(key)} ${toHex(value)}`)
  }
  const decoder = createBackupDecoder({ checksum: crc32 }, { onPairs })
  assert.equal(decoder.push(backup), undefined)
  assert.ok(decoder.finish().ok)
  return records
}

const boltIn = (file: Uint8Array): ReturnType<typeof openBolt> =>
  openBolt({ sizeBytes: file.length - 32, read: (at, length) => file.slice(at, at + length) })

function fromEtcd(file: Uint8Array): Uint8Array {
  const db = boltIn(file)
  const sorter = (): Parameters<typeof backupOfEtcd>[1]['versions'] => {
    const pairs: BackupPair[] = []
    return {
      add: (key, value) => pairs.push({ key: key.slice(), value: value.slice() }),
      sorted: function* () {
        yield* pairs.sort((a, b) => compareBytes(a.key, b.key))
      },
    }
  }
  return concatBytes(Array.from(backupOfEtcd(db, { versions: sorter(), attached: sorter() }, { checksum: crc32 })))
}

test('records survive a round trip through etcd’s snapshot format', async () => {
  const simulation = createSimulation({ seed: 1, yieldMacrotask })
  const { endpoints } = createSimCluster(simulation, 3)
  await simulation.runAsync(async () => {
    await simulation.sleep(3_000)
    const client = connectClient(simulation.process('client').world, { endpoints })
    const lease = await client.grantLease(600, { keepAlive: false })
    for (let i = 0; i < 300; i++) await client.put(`key${i % 70}`, 'x'.repeat(i * 7))
    await client.put(Uint8Array.of(0, 0, 255), 'odd', { lease })
    await client.delete('key5')
    await client.put('big', 'y'.repeat(900_000))
    const { op } = client.with({ codec: codecs.text })
    await client.writeMany([op.put('a', '1'), op.put('b', '2')])
    const backup = recordsIn(await received(client, 'skein'))
    assert.deepEqual(recordsIn(fromEtcd(await received(client, 'etcd'))), backup)
    client.close()
  })
})

test('a snapshot has the Raft state from which etcd 3.6 tells the storage version', async () => {
  const simulation = createSimulation({ seed: 1, yieldMacrotask })
  const { endpoints } = createSimCluster(simulation, 1)
  await simulation.runAsync(async () => {
    await simulation.sleep(3_000)
    const client = connectClient(simulation.process('client').world, { endpoints })
    await client.put('a', 'b')
    await client.compact(2)
    const pairs = boltIn(await received(client, 'etcd')).pairs('meta')
    const meta = new Map(Array.from(pairs, ({ key, value }) => [text(key), value.slice()]))
    assert.deepEqual(
      [...meta.keys()],
      ['confState', 'consistent_index', 'finishedCompactRev', 'scheduledCompactRev', 'term'],
    )
    const { members } = await client.memberList()
    assert.equal(text(meta.get('confState') as Uint8Array), `{"voters":[${members[0]?.id}],"auto_leave":false}`)
    assert.equal(toHex(meta.get('term') as Uint8Array), '0000000000000001')
    client.close()
  })
})
