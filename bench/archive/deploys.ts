/** `npm run bench -- deploys`: what deploys without a volume lose and cost, with a bucket that answers in 20 ms. */
import type { ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { fileURLToPath } from 'node:url'
import { makeDirectory, removeDirectory, run, startProcess } from '../cleanup.ts'
import { SKEIN } from '../cluster.ts'
import { startMinio } from '../objects/peers.ts'
import { BUCKET, connectS3 } from '../objects/s3.ts'
import { medianOf, pause } from '../operations/row.ts'
import { tableOf } from '../performance/page.ts'
import { meterBucket, type MeteredBucket } from './bucket.ts'
import type { InstanceOptions, InstanceReport, InstanceRequest } from './deploy-instance.ts'

const PROGRAM = fileURLToPath(new URL('deploy-instance.js', import.meta.url))
const LATENCY_MS = 20
const RECORDS = 100_000
const TIMED_MS = 3_000
const WRITERS = 50
const MAX_RUN_MS = 30 * 60_000

type Instance = { readonly child: ChildProcess; readonly directory: string; readonly exited: Promise<unknown> }

/** A platform that keeps the old instance until the new one is ready. */
class Service {
  readonly acknowledged: { readonly key: string; readonly atMs: number }[] = []
  readonly #bucket: MeteredBucket
  readonly #to: string
  #live: Instance | undefined
  #releases = 0
  #onResult: (value: number) => void = () => undefined

  constructor(bucket: MeteredBucket, to: string) {
    this.#bucket = bucket
    this.#to = to
  }

  async ask(request: InstanceRequest): Promise<number> {
    this.#live?.child.send(request)
    return new Promise((resolve) => (this.#onResult = resolve))
  }

  /** Resolves, once writes flow again, with the longest time without one. */
  async deploy(failure?: InstanceOptions['failure']): Promise<number> {
    const from = this.acknowledged.length
    const directory = makeDirectory('deploy-bench-')
    const options: InstanceOptions = { dataDirectory: directory, to: this.#to, name: `r${++this.#releases}`, failure }
    const stdio = ['ignore', 'ignore', 'inherit', 'ipc'] as const
    const child = startProcess(process.execPath, [PROGRAM, JSON.stringify(options)], [...stdio], this.#bucket.env)
    child.on('message', (report: InstanceReport) =>
      report.type === 'result' ? this.#onResult(report.value) : this.acknowledged.push(report),
    )
    const next = { child, directory, exited: once(child, 'exit') }
    const started = new Promise<boolean>((resolve) => (this.#onResult = () => resolve(true)))
    const isReady = await Promise.race([started, next.exited.then(() => false)])
    await end(isReady ? this.#live : next)
    if (isReady) this.#live = next
    for (const { length } = this.acknowledged; this.acknowledged.length < length + 10;) await pause(20)
    const times = this.acknowledged.slice(Math.max(0, from - 1)).map(({ atMs }) => atMs)
    const gapMs = times
      .toSorted((one, other) => one - other)
      .reduce((most, atMs, at, all) => Math.max(most, atMs - (all[at - 1] ?? atMs)), 0)
    console.error(`${options.name} ${failure ?? (isReady ? 'serves' : 'has not started')}: no write for ${gapMs} ms`)
    return gapMs
  }

  /** Stops the service, and resolves with the number of acknowledged writes that it lacked. */
  async finish(): Promise<number> {
    const lost = await this.ask({ type: 'missing', keys: this.acknowledged.map(({ key }) => key) })
    await end(this.#live)
    return lost
  }
}

async function end(instance: Instance | undefined): Promise<void> {
  if (instance === undefined) return
  instance.child.kill('SIGTERM')
  await instance.exited
  removeDirectory(instance.directory)
}

async function begin(bucket: MeteredBucket, name: string): Promise<Service> {
  const to = `s3://${BUCKET}/${name}`
  await run(process.execPath, [SKEIN, 'backup', 'init', to], bucket.env)
  const service = new Service(bucket, to)
  await service.deploy()
  return service
}

const seconds = (times: readonly number[]): string => times.map((ms) => (ms / 1_000).toFixed(1)).join(', ')

async function timeLargeStore(bucket: MeteredBucket, records: number): Promise<readonly string[][]> {
  const service = await begin(bucket, 'large')
  await service.ask({ type: 'load', records })
  const good = [await service.deploy(), await service.deploy(), await service.deploy()]
  const failed = [await service.deploy('throws'), await service.deploy('dies')]
  bucket.uploadTimesMs.length = 0
  const lone = await service.ask({ type: 'time', writers: 1, forMs: TIMED_MS })
  const putMs = medianOf(bucket.uploadTimesMs)
  const many = await service.ask({ type: 'time', writers: WRITERS, forMs: TIMED_MS })
  return [
    ['no writes in three good deploys, s', seconds(good)],
    ['after a release that throws, and one that dies, s', seconds(failed)],
    [`a lone write, in PUTs of ${putMs.toFixed(1)} ms`, (TIMED_MS / lone / putMs).toFixed(2)],
    [`${WRITERS} writers, in rates of a lone one`, (many / lone).toFixed(1)],
    [`lost with ${records} indexed records`, String(await service.finish())],
  ]
}

/** A third of the deploys fail, and a third meet an outage or requests that hang. */
async function countLosses(bucket: MeteredBucket, deploys: number): Promise<readonly string[]> {
  const service = await begin(bucket, 'small')
  let made = 0
  for (const endMs = Date.now() + MAX_RUN_MS; made < deploys && Date.now() < endMs; made++) {
    const isOdd = Math.floor(made / 3) % 2 === 1
    const fault = made % 3 === 2 ? bucket.fail(isOdd ? 'hangs' : 'refuses', (made * 397) % 3_000, 2_000) : undefined
    await Promise.all([service.deploy(made % 3 === 1 ? (isOdd ? 'dies' : 'throws') : undefined), fault])
  }
  return [`lost of ${service.acknowledged.length} writes in ${made} deploys`, String(await service.finish())]
}

export async function benchDeploys(deploys: number, isSmoke: boolean): Promise<void> {
  const minio = await startMinio()
  const s3 = connectS3(minio)
  await s3.makeBucket().finally(s3.close)
  const bucket = await meterBucket(minio, LATENCY_MS)
  const rows = await timeLargeStore(bucket, isSmoke ? 1_000 : RECORDS)
  console.log(tableOf([['deploys without a volume', 'Skein'], ...rows, await countLosses(bucket, deploys)]))
  bucket.close()
  await minio.stop()
}
