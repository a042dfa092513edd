/** The chart's scaler against a real kube-apiserver with RBAC. Nothing runs pods: the first servers are local processes. */
import assert from 'node:assert/strict'
import { execFile, execFileSync } from 'node:child_process'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { promisify } from 'node:util'
import { skein, startSkein, temporaryDirectory, untilTrue } from '../../src/cli/cli.testkit.ts'
import { kubernetesHook } from '../../src/ops/node/scale/index.ts'
import { freePorts } from '../../src/platform/world/node/index.ts'
import { Apiserver, missingKubernetes } from '../compatibility/kubernetes/apiserver.testkit.ts'
import { missing } from '../compatibility/etcd/etcd.testkit.ts'
import { at, CHART, find, helmAt, render, renderFor } from './deploy.testkit.ts'

const SETTINGS = ['insecure=true', 'autoscale.max=8']
const NAMES = ['db-skein-0', 'db-skein-1', 'db-skein-2']
const STATEFUL_SET = '/apis/apps/v1/namespaces/data/statefulsets/db-skein'

test('the scaler keeps the StatefulSet at the number', { skip: missingKubernetes() || missing('helm') }, async (t) => {
  const temporary = temporaryDirectory()
  const path = (name: string): string => join(temporary.path, name)
  const processes: ReturnType<typeof startSkein>[] = []
  t.after(async () => {
    for (const { child } of processes) child.kill('SIGTERM')
    await Promise.all(processes.map(async (one) => one.ended()))
    await temporary.remove()
  })
  const endpoints = (await freePorts(3)).map((port) => `127.0.0.1:${port}`)
  const cluster = NAMES.map((name, n) => `${name}=${endpoints[n]}`).join()
  await skein(['keygen', path('key')])
  for (const name of NAMES)
    processes.push(
      startSkein([
        'server',
        '--name',
        name,
        '--cluster',
        cluster,
        '--data',
        path(name),
        '--cluster-key-file',
        path('key'),
      ]),
    )
  const scale = async (...args: string[]): Promise<void> => {
    const ran = await skein(['scale', 'set', ...args, '--endpoints', endpoints.join(), '--timeout', '60s'])
    assert.equal(ran.code, 0, ran.stderr)
  }

  await using apiserver = await Apiserver.start({ endpoints, authorization: 'RBAC' })
  const manifests = render(SETTINGS)
  writeFileSync(path('chart.json'), JSON.stringify({ apiVersion: 'v1', kind: 'List', items: manifests }))
  await apiserver.kubectl('create', 'namespace', 'data')
  await apiserver.kubectl('apply', '--namespace', 'data', '--filename', path('chart.json'))
  const pod = at(find(manifests, 'Deployment', 'db-skein-scaler'), 'spec.template.spec')
  const account = String(at(pod, 'serviceAccountName'))
  const serviceAccount = path('account')
  mkdirSync(serviceAccount)
  writeFileSync(
    join(serviceAccount, 'token'),
    await apiserver.kubectl('create', 'token', account, '--namespace', 'data'),
  )
  writeFileSync(join(serviceAccount, 'ca.crt'), apiserver.certificate)
  writeFileSync(join(serviceAccount, 'namespace'), 'data')
  const replicas = async (): Promise<unknown> => at(await apiserver.call('GET', STATEFUL_SET), 'spec.replicas')
  const setReplicas = async (count: number): Promise<unknown> =>
    apiserver.call('PATCH', STATEFUL_SET, { spec: { replicas: count } })
  const target = { host: '127.0.0.1', port: apiserver.port, serviceAccount, statefulSet: 'db-skein' }
  const hook = kubernetesHook(target, () => undefined)
  const resize = { prefix: 'db-skein-', first: 0, servers: 3, isGrowOnly: false }

  await t.test('a stale write, a wrong cluster and another StatefulSet are refused', async () => {
    await setReplicas(4)
    const overtaken = async (): Promise<typeof resize> => setReplicas(5).then(() => resize)
    await assert.rejects(hook(overtaken), /answered 409/)
    await assert.rejects(
      hook(async () => ({ ...resize, prefix: 'other-' })),
      /first slot is other-0/,
    )
    await assert.rejects(
      kubernetesHook({ ...target, statefulSet: 'other' }, () => undefined)(async () => resize),
      /answered 403/,
    )
    await hook(async () => ({ ...resize, isGrowOnly: true }))
    assert.equal(await replicas(), 5)
    await setReplicas(0)
    await hook(async () => resize)
    assert.equal(await replicas(), 0)
    await setReplicas(3)
  })

  await t.test('the pod’s command sets the policy and follows it, and an upgrade keeps the number', async () => {
    const args = [...(at(pod, 'containers.0.args') as string[]), `--endpoints=${endpoints.join()}`]
    const env = { KUBERNETES_SERVICE_HOST: target.host, KUBERNETES_SERVICE_PORT: String(target.port) }
    const scaler = startSkein([...args, `--service-account=${serviceAccount}`], { env })
    processes.push(scaler)
    await scaler.line(/Policy: 3 to 8 servers/)
    await scale('--min', '6')
    await untilTrue('the StatefulSet has 6 replicas', async () => (await replicas()) === 6)
    const upgraded = await renderFor(`https://127.0.0.1:${target.port}`, SETTINGS, true, apiserver.helmFlags)
    assert.equal(at(find(upgraded, 'StatefulSet', 'db-skein'), 'spec.replicas'), 6)
    assert.ok(upgraded.every(({ metadata }) => metadata.name !== 'db-skein-shrink'))
    const fixed = async (size: number): Promise<unknown> =>
      renderFor(`https://127.0.0.1:${target.port}`, ['insecure=true', `replicas=${size}`], true, apiserver.helmFlags)
    await assert.rejects(fixed(3), /sizes itself and has 6 servers/)
    await fixed(6)
    await scale('--min', '3', '--max', '4')
    await untilTrue('the StatefulSet has 4 replicas', async () => (await replicas()) === 4)
  })

  await t.test('Helm leaves the size to the scaler in upgrades and rollbacks', async () => {
    const helm = async (...args: string[]): Promise<string> =>
      helmAt(`https://127.0.0.1:${target.port}`, [...args, '--namespace=data', '--no-hooks', ...apiserver.helmFlags])
    const sizeOf = async (name: string): Promise<unknown> =>
      at(await apiserver.call('GET', STATEFUL_SET.replace('db-skein', name)), 'spec.replicas')
    const accountOf = async (name: string): Promise<void> =>
      writeFileSync(
        join(serviceAccount, 'token'),
        await apiserver.kubectl('create', 'token', `${name}-scaler`, '--namespace', 'data'),
      )
    const scaleTo = async (name: string, servers: number): Promise<void> =>
      kubernetesHook(
        { ...target, statefulSet: name },
        () => undefined,
      )(async () => ({ ...resize, prefix: `${name}-`, servers }))
    const settings = SETTINGS.flatMap((setting) => ['--set', setting])

    await helm('install', 'new', CHART, ...settings)
    await accountOf('new-skein')
    const [, ...program] = at(pod, 'initContainers.0.command') as string[]
    const env = {
      KUBERNETES_SERVICE_HOST: target.host,
      KUBERNETES_SERVICE_PORT: String(target.port),
      ACCOUNT: serviceAccount,
      STATEFUL_SET: 'new-skein',
      MIN: '3',
    }
    await promisify(execFile)(process.execPath, program, { env })
    assert.equal(await sizeOf('new-skein'), 3)
    await scaleTo('new-skein', 6)
    await promisify(execFile)(process.execPath, program, { env })
    await helm('upgrade', 'new', CHART, ...settings, '--set', 'replicas=4')
    await helm('rollback', 'new', '1')
    assert.equal(await sizeOf('new-skein'), 6)

    // A release that has had the field must never fall to the default of 1, with either kind of apply.
    const isHelm3 = execFileSync('helm', ['version', '--short'], { encoding: 'utf8' }).startsWith('v3.')
    if (isHelm3) t.diagnostic('Helm 3 has no server-side apply, so only client-side apply is tested')
    const applies = isHelm3 ? { client: [] } : { server: ['--server-side=true'], client: ['--server-side=false'] }
    for (const [release, flags] of Object.entries(applies)) {
      const name = `${release}-skein`
      await helm('install', release, CHART, '--set', 'insecure=true', ...flags)
      await helm('upgrade', release, CHART, ...settings)
      assert.equal(await sizeOf(name), 3)
      await accountOf(name)
      await scaleTo(name, 5)
      await helm('upgrade', release, CHART, ...settings)
      await helm('upgrade', release, CHART, ...settings)
      assert.equal(await sizeOf(name), 5)
    }

    // With client-side apply the field stays in every revision, so a hook must guard the rollback.
    const getHooks = ['get', 'hooks', 'client', '--revision=3', '--namespace=data', ...apiserver.helmFlags]
    assert.match(await helmAt(`https://127.0.0.1:${target.port}`, getHooks), /First scale to 5 servers/)
    if (isHelm3) return
    await accountOf('server-skein')
    await scaleTo('server-skein', 7)
    await helm('rollback', 'server', '3')
    assert.equal(await sizeOf('server-skein'), 7)
  })
})
