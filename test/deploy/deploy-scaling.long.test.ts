/**
 * Runs the Helm chart's scripts with real servers, as Kubernetes would: late pods, scaling down and up, scaling to
 * zero, and a lost volume. Only the service names are replaced, by local addresses.
 */
import assert from 'node:assert/strict'
import { type ChildProcess, execFile, spawn } from 'node:child_process'
import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, describe, test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { freePorts } from '../../src/platform/world/node/index.ts'
import { at, find, render } from './deploy.testkit.ts'
import { text } from '../../src/platform/base/index.ts'
import { Skein } from '../../src/index.ts'
import { missing } from '../compatibility/etcd/etcd.testkit.ts'
import { pause } from '../support/processes.testkit.ts'
import { s3Client } from '../support/s3.testkit.ts'

const CLI = fileURLToPath(new URL('../../src/cli/main.js', import.meta.url))
const PATIENCE_MS = 240_000

describe('the chart over time', { skip: missing('helm') }, async () => {
  const directory = mkdtempSync(join(tmpdir(), 'skein-chart-'))
  const addresses = (await freePorts(3)).map((port) => `127.0.0.1:${port}`)
  const pods = new Map<number, ChildProcess>()
  /** Each resolves with the exit code once the pod has exited and its output is drained. */
  const ends = new Map<number, Promise<number | null>>()
  const said = new Map<number, string>()
  const client = Skein.connect({ endpoints: addresses })
  after(async () => {
    client.close()
    for (const pod of pods.values()) pod.kill('SIGKILL')
    await Promise.all(ends.values())
    rmSync(directory, { recursive: true, force: true })
  })
  writeFileSync(join(directory, 'cluster-key'), '5'.repeat(64))
  writeFileSync(join(directory, 'skein'), `#!/bin/sh\nexec "${process.execPath}" "${CLI}" "$@"\n`, { mode: 0o755 })

  const here = (script: string): string =>
    script
      .replaceAll(/db-skein-(\d)\.db-skein-peers\.data\.svc:7701/g, (_, i) => addresses[Number(i)] as string)
      .replaceAll('$POD_NAME.db-skein-peers.data.svc:7701', '$ADDRESS')
      .replaceAll('db-skein.data.svc:7701', addresses.join(','))
      .replaceAll('service=db-skein.data.svc', 'service=localhost')
      .replaceAll('$service:7701', addresses.join(','))
      .replaceAll('$any:7701', '$ADDRESS')
      .replaceAll('/etc/skein/key', directory)
  const volume = (i: number): string => join(directory, `volume-${i}`)
  const envOf = (more: Readonly<Record<string, string>>): NodeJS.ProcessEnv => ({
    ...more,
    PATH: `${directory}:${process.env['PATH']}`,
  })
  // A stopping leader transfers leadership only if its successor responds within a fraction of this timeout.
  const settings = ['insecure=true', 'extraArgs={--election-timeout,3s}']

  /** `uid` distinguishes a new pod from a restarted container. */
  const start = (i: number, uid = 'evening'): void => {
    const manifests = render(settings)
    const script = at(find(manifests, 'ConfigMap', 'db-skein-start'), 'data', 'start.sh') as string
    const args = at(find(manifests, 'StatefulSet', 'db-skein'), 'spec.template.spec.containers.0.args') as string[]
    mkdirSync(volume(i), { recursive: true })
    const names = { POD_NAME: `db-skein-${i}`, POD_UID: uid, ADDRESS: addresses[i] as string }
    const env = envOf({ ...names, DATA: join(volume(i), 'data') })
    const pod = spawn('sh', ['-c', here(script), 'start.sh', ...args], { env, stdio: ['ignore', 'ignore', 'pipe'] })
    said.set(i, '')
    pod.stderr.setEncoding('utf8').on('data', (text: string) => said.set(i, `${said.get(i)}${text}`))
    pods.set(i, pod)
    ends.set(i, new Promise((resolve) => pod.once('close', resolve)))
  }
  const ended = async (i: number): Promise<number | null | undefined> => ends.get(i)
  const skein = async (...words: string[]): Promise<string> => {
    const { stdout } = await promisify(execFile)('skein', [...words, '--endpoints', addresses.join(',')], {
      env: envOf({}),
    })
    return stdout
  }
  const shrinkTo = async (replicas: number): Promise<void> => {
    const job = find(
      render([...settings, `replicas=${replicas}`, 'bootstrapReplicas=1'], true),
      'Job',
      'db-skein-shrink',
    )
    const script = at(job, 'spec.template.spec.containers.0.command.2') as string
    await promisify(execFile)('sh', ['-c', here(script)], { env: envOf({}) })
  }
  /** Resolves when all three servers are ready voters. */
  const complete = async (): Promise<void> => {
    const end = performance.now() + PATIENCE_MS
    const isHealthy = async (address: string): Promise<boolean> =>
      (await fetch(`http://${address}/readyz`).catch(() => undefined))?.ok === true
    for (;;) {
      if ((await Promise.all(addresses.map(isHealthy))).every(Boolean)) {
        // A replaced server stays listed until its replicas have moved.
        const members = (await client.memberList()).members.filter(({ leaves }) => leaves !== true)
        if (members.length === 3 && members.every(({ joining }) => joining !== true)) return
      }
      if (performance.now() > end) throw new Error(`not ready: ${[...said.values()].join('\n')}`)
      await pause(50)
    }
  }

  test('scaling to zero and back keeps all data', async () => {
    const set = find(render(settings), 'StatefulSet', 'db-skein')
    const kept = { whenScaled: 'Retain', whenDeleted: 'Retain' }
    assert.deepEqual(at(set, 'spec.persistentVolumeClaimRetentionPolicy'), kept)
    for (const i of [0, 1, 2]) start(i)
    await complete()
    const keys = Array.from({ length: 100 }, (_, i) => `order/${i}`)
    await Promise.all(keys.map(async (key) => client.put(key, key)))

    for (const pod of pods.values()) pod.kill('SIGTERM')
    await Promise.all(ends.values())
    for (const i of [0, 1, 2]) start(i, 'morning')
    await complete()
    const { kvs } = await client.range({ prefix: 'order/' })
    const found = kvs.map(({ key, value }) => `${text(key)}=${text(value)}`)
    assert.deepEqual(found.sort(), keys.map((key) => `${key}=${key}`).sort())
    assert.ok([0, 1, 2].every((i) => readdirSync(volume(i)).every((name) => !name.includes('removed'))))
  })

  test('a removed server rejoins, one without its volume is replaced, and a stopping leader transfers leadership', async () => {
    await client.put('a', '1')

    await shrinkTo(2)
    assert.equal(await ended(2), 6)
    // Kubernetes restarts the container until it sees the lower replica count. That must not make it a member again.
    start(2, 'morning')
    assert.equal(await ended(2), 6)
    assert.equal((await client.memberList()).members.length, 2)
    start(2, 'noon')
    await complete()
    assert.match(said.get(2) ?? '', /The data of the removed member \w+ is in .*data-of-removed-\w+ now/)
    assert.equal(readdirSync(volume(2)).filter((name) => name.startsWith('data-of-removed-')).length, 1)

    await client.spaces.create('orders')
    await client.space('orders').put('a', '1')
    await client.buckets.create('photos')
    const files = s3Client(addresses[0] as string, await client.accessKeys.create())
    const photo = Buffer.alloc(3_000_000, 7)
    assert.equal((await files('PUT', '/photos/large', { body: photo })).status, 200)

    pods.get(1)?.kill('SIGKILL')
    await ended(1)
    rmSync(volume(1), { recursive: true })
    start(1)
    assert.equal(await ended(1), 1, said.get(1))
    const command = /skein (member replace db-skein-1 \S+)/.exec(said.get(1) ?? '')?.[1]
    assert.ok(command !== undefined, said.get(1))
    await skein(...command.split(' '))
    start(1)
    await complete()
    assert.equal((await client.get('a'))?.version, 1)
    // The old server and the new one have the same name and address now, which both mean the new one.
    await shrinkTo(2)
    assert.equal(await ended(2), 6)
    const end = performance.now() + PATIENCE_MS
    while ((await client.memberList()).members.length > 2) {
      assert.ok(performance.now() < end, await skein('member', 'list'))
      await pause(200)
    }
    assert.equal((await client.space('orders').get('a'))?.version, 1)
    assert.ok((await files('GET', '/photos/large')).bytes.equals(photo))
    start(2, 'night')
    await complete()

    let leader = -1
    // There is no leader during an election.
    while (leader < 0) {
      const statuses = await Promise.all(addresses.map(async (address) => client.status(address)))
      leader = statuses.findIndex((status) => status.header?.memberId === status.leader)
    }
    pods.get(leader)?.kill('SIGTERM')
    assert.equal(await ended(leader), 0)
    assert.match(said.get(leader) ?? '', /"leadership-handed-over".*"success":true/)
    start(leader, 'night')
    await complete()
  })

  test('with authentication, an upgrade fails while a server is down, and a lost volume begins no cluster', async () => {
    const hook = async (name: string, env: Readonly<Record<string, string>>): Promise<unknown> => {
      const job = find(render([...settings, 'userSecretName=db-user'], true), 'Job', `db-skein-${name}`)
      assert.equal(at(job, 'spec.template.spec.containers.0.env.1.valueFrom.secretKeyRef.name'), 'db-user')
      const script = at(job, 'spec.template.spec.containers.0.command.2') as string
      return promisify(execFile)('sh', ['-c', here(script)], { env: envOf(env) })
    }
    await client.users.add('root', 'secret')
    await client.users.grant('root', 'root')
    await client.users.enable()
    const root = { SKEIN_USER: 'root:secret' }
    await assert.rejects(hook('check', {}), { stderr: /set userSecretName/ })
    await hook('check', root)
    await hook('shrink', root)
    await hook('check-size', root)

    pods.get(0)?.kill('SIGKILL')
    await ended(0)
    for (const name of ['check', 'check-rollback'])
      await assert.rejects(hook(name, root), { stderr: /cannot lose another server\. First bring back .*db-skein-0/ })
    rmSync(volume(0), { recursive: true })
    start(0)
    assert.equal(await ended(0), 1, said.get(0))
    assert.match(said.get(0) ?? '', /has run before, and this directory is empty/)
  })
})
