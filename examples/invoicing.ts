/**
 * An invoicing service whose instances are the cluster, with TLS and users. docs/guides/three-instances.md explains how
 * to deploy, scale and restore it. Start S1, S2 and S3 in a directory with cluster-key, cert.pem, key.pem and ca.pem:
 *
 *   export SKEIN_CLUSTER=127.0.0.1:7711,127.0.0.1:7712,127.0.0.1:7713 ROOT_PASSWORD=… APP_PASSWORD=…
 *   NAME=S1 PORT=8081 node invoicing.js
 *
 * A further instance also gets LISTEN, and joins. SIGTERM stops an instance. It leaves for good if leave-NAME exists.
 */
import { existsSync, readFileSync } from 'node:fs'
import { serve } from '@hono/node-server'
import { Hono } from 'hono'
import { codecs, Skein, type Client } from 'skein'

const { NAME: name = 'S1', PORT = '8081', SKEIN_CLUSTER = '', LISTEN, CLUSTER_TOKEN = '' } = process.env
const { ROOT_PASSWORD = '', APP_PASSWORD = '', REPLACE_LOST_DISK, AWAIT_RESTORE } = process.env
const endpoints = SKEIN_CLUSTER.split(',')
const cluster = endpoints.map((address, i) => ({ name: `S${i + 1}`, address }))
const founder = cluster.find((member) => member.name === name)
const tls = { files: { cert: 'cert.pem', key: 'key.pem', ca: 'ca.pem' } }

const server = await Skein.start(
  {
    name,
    listen: founder?.address ?? LISTEN ?? '',
    ...(founder ? { cluster, clusterToken: CLUSTER_TOKEN } : { join: endpoints }),
    dataDirectory: `data/${name}`,
    clusterKey: readFileSync('cluster-key'),
    tls,
    client: { auth: { username: 'invoicing', password: APP_PASSWORD } },
    replaceLostDisk: REPLACE_LOST_DISK === '1',
    awaitRestore: AWAIT_RESTORE === '1',
  },
  (event) => {
    console.log(JSON.stringify(event))
    if (event.type === 'failed' || event.type === 'removed') process.exit(1)
  },
)

/** Every instance runs this at each start. */
async function setUp({ users, spaces, buckets }: Client): Promise<void> {
  const ifNotExists = true
  await users.add('root', ROOT_PASSWORD, { ifNotExists })
  await users.grant('root', 'root')
  await users.enable()
  await users.roles.add('invoicing', { ifNotExists })
  await users.roles.allow('invoicing', 'readwrite', { prefix: 'invoices/' })
  await users.roles.allow('invoicing', 'readwrite', { prefix: 'billing/' })
  await users.add('invoicing', APP_PASSWORD, { ifNotExists })
  await users.grant('invoicing', 'invoicing')
  await spaces.createSharded('customers', { splits: ['m/'], ifNotExists })
  await spaces.allow('customers', 'invoicing', 'readwrite')
  await buckets.create('documents')
  await buckets.allow('documents', 'invoicing', 'readwrite')
}

const { client } = server
const invoices = client.with({ codec: codecs.text, prefix: 'invoices/' })
const billing = client.queue<{ readonly id: string; readonly customer: string } | 'report'>('billing')
const customers = client.space('customers', { kind: 'sharded' }).with({ codec: codecs.text })
const documents = client.bucket('documents')

let isServing = false
const app = new Hono()
app.get('/ready', async (context) => {
  const { isReady, reason = isServing ? 'ok' : 'not serving' } = await server.readiness()
  return context.text(reason, isReady && isServing ? 200 : 503)
})
app.put('/customers/:customer/invoices/:id', async (context) => {
  const { customer, id } = context.req.param()
  const create = [invoices.op.put(id, 'open'), billing.op.push({ id, customer })]
  await client
    .txn()
    .if(invoices.when(id).missing())
    .do(...create)
    .commit()
  return context.body(null, 202)
})
app.get('/customers/:customer/invoices/:id', async (context) => {
  const { customer, id } = context.req.param()
  const state = (await invoices.get(id))?.value
  const path = (await customers.get(`${customer}/${id}`))?.value
  const document = path === undefined ? undefined : await documents.get(path)
  return context.json({ state, document: await document?.text() })
})
const http = serve({ fetch: app.fetch, hostname: '127.0.0.1', port: Number(PORT) })

const root = Skein.connect({ endpoints, tls, auth: { username: 'root', password: ROOT_PASSWORD } })
await server.setUp(async () => {
  await setUp(root)
  await billing.configure({ defaults: { attempts: 20 } })
  await billing.schedules.set('report', '0 6 * * *', 'report')
})
root.close()

const worker = billing.work(async ({ value }) => {
  if (value === 'report')
    return console.log(`${(await client.range({ prefix: 'invoices/', countOnly: true })).count} invoices`)
  const { id, customer } = value
  // These two may be repeated. The returned operation takes effect once.
  await documents.put(`${id}.txt`, `invoice ${id} for ${customer}`)
  await customers.put(`${customer}/${id}`, `${id}.txt`)
  return invoices.op.put(id, 'sent')
})
isServing = true

await new Promise((resolve) => process.once('SIGTERM', resolve))
isServing = false
await worker.stop({ withinMs: 10_000 })
if (existsSync(`leave-${name}`)) await server.leave()
else await server.stop({ keepQuorum: true, timeoutMs: 15_000 }).catch(() => server.stop())
http.close()
process.exit()
