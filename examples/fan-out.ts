/**
 * Fan-out and fan-in. An upload goes to a bucket, jobs compress its 500 parts, and the last part starts the merge. Each
 * instance embeds a server, and any of them may be restarted or killed. Start S1, S2 and S3, and open one in a browser:
 *
 *   export SKEIN_CLUSTER=127.0.0.1:7711,127.0.0.1:7712,127.0.0.1:7713 CLUSTER_KEY_FILE=cluster-key # skein keygen
 *   NAME=S1 PORT=8081 node fan-out.js
 */
import { readFileSync } from 'node:fs'
import { promisify } from 'node:util'
import { gzip } from 'node:zlib'
import { serve } from '@hono/node-server'
import { Hono } from 'hono'
import { streamSSE } from 'hono/streaming'
import { codecs, Skein, SkeinError, type Job } from 'skein'

type Upload = { readonly id: string; readonly partBytes: number; readonly parts: number }
type Step = { readonly type: 'split' | 'merge' } | { readonly type: 'part'; readonly part: number }
type Task = Step & { readonly upload: Upload }
type Status = { readonly state: 'running' | 'done' | 'failed'; readonly progress: number; readonly error?: string }

const MAX_PARTS = 500
const PAGE = `<input type="file"> <progress value="0"></progress> <a></a><script>
const [input, bar, link] = document.querySelectorAll('input, progress, a')
input.onchange = async () => {
  const path = '/uploads/' + crypto.randomUUID()
  const send = () => fetch(path, { method: 'PUT', body: input.files[0] }).catch(() => ({ status: 503 }))
  let response = await send()
  for (let retries = 0; response.status === 503 && retries < 5; retries++)
    response = await new Promise((resolve) => setTimeout(resolve, 1000)).then(send)
  if (!response.ok) return (link.textContent = 'HTTP ' + response.status)
  const events = new EventSource(path + '/events')
  events.onmessage = ({ data }) => {
    const { state, progress, error } = JSON.parse(data)
    bar.value = progress
    link.textContent = error ?? state
    if (state === 'done') link.href = path + '/result.gz'
    if (state !== 'running') events.close()
  }
}</script>`

const { NAME: name = 'S1', PORT = '8081', SKEIN_CLUSTER = '', CLUSTER_KEY_FILE = 'cluster-key' } = process.env
const cluster = SKEIN_CLUSTER.split(',').map((address, i) => ({ name: `S${i + 1}`, address }))
const listen = cluster.find((member) => member.name === name)?.address ?? ''
const clusterKey = readFileSync(CLUSTER_KEY_FILE)
const server = await Skein.start({ name, listen, cluster, clusterKey, dataDirectory: `data/${name}` })
await server.ready()
const { client } = server

/** An election can outlast a call. A write may then have been applied or not, so it must be safe to repeat. */
const isOutage = (error: unknown): boolean =>
  error instanceof SkeinError && (error.retryable || ['outcome-unknown', 'timed-out'].includes(error.code))

const createBucket = async (): Promise<void> =>
  client.buckets
    .create('uploads')
    .catch((error) => (isOutage(error) ? server.ready().then(createBucket) : Promise.reject(error)))
await createBucket()

const files = client.bucket('uploads')
const tasks = client.queue<Task>('tasks')
const uploads = client.with({ codec: codecs.json<Upload>(), prefix: 'uploads/' })
const phases = client.with({ codec: codecs.json<'merging' | 'done'>(), prefix: 'phases/' })

const countMarkers = async (id: string) => (await client.range({ prefix: `markers/${id}/`, countOnly: true })).count

async function read(key: string, range?: { offset: number; length: number }): Promise<Uint8Array> {
  const object = await files.get(key, range && { range })
  if (object === undefined) throw new Error(`${key} is missing`)
  return object.bytes()
}

/** A retry pushes some parts again. Their ids drop those that still wait, and the others only repeat their work. */
async function split(upload: Upload): Promise<void> {
  const parts = Array.from({ length: upload.parts }, (_, part) => ({ type: 'part', part, upload }) as const)
  await tasks.pushMany(parts, { each: (_, part) => ({ id: `${upload.id}/${part}` }) })
}

async function compress(job: Job<Task>, upload: Upload, part: number): Promise<unknown> {
  const { id, partBytes, parts } = upload
  const input = Buffer.from(await read(`${id}/input`, { offset: part * partBytes, length: partBytes }))
  if (input.includes('VIRUS')) return job.fail(new Error(`part ${part} is infected`), { final: true })
  await files.put(`${id}/parts/${part}`, await promisify(gzip)(input))
  // A counter would count a part twice if it ran twice. Each part counts after its own write, so the last sees them all.
  await client.put(`markers/${id}/${part}`, '')
  if ((await countMarkers(id)) < parts) return undefined
  // Several parts may see that. This commits with the job's completion, and only for the first of them.
  return client
    .txn()
    .if(phases.when(id).missing())
    .do(phases.op.put(id, 'merging'), tasks.op.push({ type: 'merge', upload }))
}

/** Concatenated gzip files are a gzip file. */
async function merge({ id, parts }: Upload): Promise<unknown> {
  async function* content(): AsyncGenerator<Uint8Array> {
    for (let part = 0; part < parts; part++) yield await read(`${id}/parts/${part}`)
  }
  await files.put(`${id}/result.gz`, content(), { contentType: 'application/gzip' })
  return phases.op.put(id, 'done')
}

const worker = tasks.work(
  async (job) => {
    const task = job.value
    if (task.type === 'part') return compress(job, task.upload, task.part)
    return task.type === 'split' ? split(task.upload) : merge(task.upload)
  },
  { concurrency: 8, ttlSeconds: 5 },
)

/** The dead-letter queue is the record of a failure. A handler or `onEvent` could crash before it wrote one. */
async function statusOf(id: string): Promise<Status> {
  const parts = (await uploads.get(id))?.value.parts
  if (parts === undefined) return { state: 'failed', progress: 0, error: 'there is no such upload' }
  if ((await phases.get(id))?.value === 'done') return { state: 'done', progress: 1 }
  const progress = (await countMarkers(id)) / parts
  for await (const { value, error } of tasks.dead.list())
    if (value.upload.id === id) return { state: 'failed', progress, error }
  return { state: 'running', progress }
}

const app = new Hono()
app.get('/', (context) => context.html(PAGE))

app.onError((error, context) => {
  console.error(error)
  return context.text('the request failed', isOutage(error) ? 503 : 500)
})

// The browser chooses the id, so that it can repeat a request that failed or lost its response.
app.put('/uploads/:id{[0-9a-f-]{36}}', async (context) => {
  const id = context.req.param('id')
  if ((await uploads.get(id)) !== undefined) return context.body(null, 202)
  const { sizeBytes } = await files.put(`${id}/input`, context.req.raw.body ?? '')
  if (sizeBytes === 0) return context.text('the upload is empty', 400)
  const partBytes = Math.ceil(sizeBytes / MAX_PARTS)
  const upload = { id, partBytes, parts: Math.ceil(sizeBytes / partBytes) }
  await client
    .txn()
    .if(uploads.when(id).missing())
    .do(uploads.op.put(id, upload), tasks.op.push({ type: 'split', upload }))
    .commit()
  return context.body(null, 202)
})

// The browser reconnects if the stream breaks, and any instance can answer. After an error status it would not.
app.get('/uploads/:id/events', (context) =>
  streamSSE(context, async (stream) => {
    while (!stream.aborted) {
      const status = await statusOf(context.req.param('id'))
      await stream.writeSSE({ data: JSON.stringify(status) })
      if (status.state !== 'running') return
      await stream.sleep(250)
    }
  }),
)

app.get('/uploads/:id/result.gz', async (context) => {
  const result = await files.get(`${context.req.param('id')}/result.gz`)
  if (result === undefined) return context.notFound()
  return new Response(result.body, { headers: { 'content-type': result.contentType } })
})

const http = serve({ fetch: app.fetch, hostname: '127.0.0.1', port: Number(PORT) }, ({ port }) =>
  console.log(`${name} serves http://127.0.0.1:${port}`),
)
await new Promise((resolve) => process.once('SIGTERM', resolve))
http.close()
await worker.stop({ withinMs: 20_000 })
await server.stop()
process.exit()
