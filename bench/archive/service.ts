/** An application without a volume, and the platform that deploys it. The benchmark `deploys` and the soak use it. */
import type { ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { fileURLToPath } from 'node:url'
import { makeDirectory, removeDirectory, run, startProcess } from '../cleanup.ts'
import { SKEIN } from '../cluster.ts'
import { startMinio } from '../objects/peers.ts'
import { BUCKET, connectS3 } from '../objects/s3.ts'
import { pause } from '../operations/row.ts'
import { meterBucket, type MeteredBucket } from './bucket.ts'
import type { InstanceOptions, InstanceReport, InstanceRequest } from './deploy-instance.ts'

const PROGRAM = fileURLToPath(new URL('deploy-instance.js', import.meta.url))
const LATENCY_MS = 20

type Instance = { readonly child: ChildProcess; readonly directory: string; readonly exited: Promise<unknown> }

/** A platform that keeps the old instance until the new one is ready. */
export class Service {
  readonly acknowledged: { readonly key: string; readonly atMs: number }[] = []
  /** The instances that have become ready, and those that have exited instead. */
  readonly starts: { ready: number; failed: number } = { ready: 0, failed: 0 }
  readonly #bucket: MeteredBucket
  readonly #pauseMs: number
  readonly #to: string
  #live: Instance | undefined
  #releases = 0
  #onResult: (value: number) => void = () => undefined

  constructor(bucket: MeteredBucket, to: string, pauseMs: number) {
    this.#bucket = bucket
    this.#pauseMs = pauseMs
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
    const options: InstanceOptions = {
      dataDirectory: directory,
      to: this.#to,
      name: `r${++this.#releases}`,
      pauseMs: this.#pauseMs,
      failure,
    }
    const stdio = ['ignore', 'ignore', 'inherit', 'ipc'] as const
    const child = startProcess(process.execPath, [PROGRAM, JSON.stringify(options)], [...stdio], this.#bucket.env)
    child.on('message', (report: InstanceReport) =>
      report.type === 'result' ? this.#onResult(report.value) : this.acknowledged.push(report),
    )
    const next = { child, directory, exited: once(child, 'exit') }
    const started = new Promise<boolean>((resolve) => (this.#onResult = () => resolve(true)))
    const isReady = await Promise.race([started, next.exited.then(() => false)])
    this.starts[isReady ? 'ready' : 'failed']++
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

  /** A third of these deploys fail, and a third meet an outage or requests that hang. */
  async deployInTurn(turn: number): Promise<void> {
    const isOdd = Math.floor(turn / 3) % 2 === 1
    const fault =
      turn % 3 === 2 ? this.#bucket.fail(isOdd ? 'hangs' : 'refuses', (turn * 397) % 3_000, 2_000) : undefined
    await Promise.all([this.deploy(turn % 3 === 1 ? (isOdd ? 'dies' : 'throws') : undefined), fault])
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

export async function startService(bucket: MeteredBucket, name: string, pauseMs: number = 0): Promise<Service> {
  const to = `s3://${BUCKET}/${name}`
  await run(process.execPath, [SKEIN, 'backup', 'init', to], bucket.env)
  const service = new Service(bucket, to, pauseMs)
  await service.deploy()
  return service
}

/** MinIO behind a proxy that adds a cloud's latency. */
export async function startBucket(): Promise<{ readonly bucket: MeteredBucket; readonly stop: () => Promise<void> }> {
  const minio = await startMinio()
  const s3 = connectS3(minio)
  await s3.makeBucket().finally(s3.close)
  const bucket = await meterBucket(minio, LATENCY_MS)
  const stop = async (): Promise<void> => {
    bucket.close()
    await minio.stop()
  }
  return { bucket, stop }
}
