/**
 * A thousand clients authenticate at once. Each gets a response, password checks have bounded concurrency, and writes
 * are not blocked.
 */
import assert from 'node:assert/strict'
import { rmSync } from 'node:fs'
import { test } from 'node:test'
import { Client, credentials } from '@grpc/grpc-js'
import { Skein } from '../../src/index.ts'
import { AUTHENTICATE_PATH, AUTHENTICATE_REQUEST } from '../../src/protocol/etcd/index.ts'
import { GRPC_STATUS } from '../../src/protocol/http/index.ts'
import { startCluster } from '../support/cluster.testkit.ts'
import { quickDirectory } from '../compatibility/etcd/etcd-server.testkit.ts'

const LOGINS = 1_000
/** Two password checks run concurrently, and 100 are queued. */
const TAKEN_AT_ONCE = 102
/** Few puts, because each waits for the disk. The disk is in memory here, so that its speed does not matter. */
const PUTS = 5

test('writes continue while a thousand clients authenticate', async (t) => {
  // At the default bcrypt cost, the password checks would take a minute of CPU time.
  const dataDirectory = quickDirectory()
  const cluster = await startCluster(1, { bcryptCost: 7, dataDirectory })
  t.after(async () => {
    await cluster.close()
    rmSync(dataDirectory, { recursive: true, force: true })
  })
  const { endpoints } = cluster
  const open = Skein.connect({ endpoints })
  await open.users.add('root', 'secret')
  await open.users.grant('root', 'root')
  await open.users.enable()
  open.close()
  const root = Skein.connect({ endpoints, auth: { username: 'root', password: 'secret' }, timeoutMs: 120_000 })
  t.after(() => root.close())
  await root.put('k', 'before')

  const client = new Client(endpoints[0] as string, credentials.createInsecure())
  t.after(() => client.close())
  const request = Buffer.from(AUTHENTICATE_REQUEST.encode({ name: 'root', password: 'secret' }))
  const plain = (bytes: Buffer): Buffer => bytes
  const codes: number[] = []
  const login = (): Promise<void> =>
    new Promise((done) => {
      client.makeUnaryRequest(AUTHENTICATE_PATH, plain, plain, request, (error) => {
        codes.push(error?.code ?? GRPC_STATUS.ok)
        done()
      })
    })
  const taken = (): number => codes.filter((code) => code === GRPC_STATUS.ok).length
  const logins = Array.from({ length: LOGINS }, login)
  for (let i = 0; i < PUTS; i++) await root.put('k', String(i))
  const takenMeanwhile = taken()
  await Promise.all(logins)
  assert.deepEqual(new Set(codes), new Set([GRPC_STATUS.ok, GRPC_STATUS.resourceExhausted]))
  assert.ok(taken() >= TAKEN_AT_ONCE, `${taken()} logins`)
  assert.ok(takenMeanwhile < taken() / 2, `${PUTS} writes took as long as ${takenMeanwhile} of ${taken()} logins`)
})
