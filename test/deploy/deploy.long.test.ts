/**
 * Validates deploy/ with the real tools: Helm renders the chart, Kubernetes types and schemas check it, and systemd
 * checks its unit. Skein's CLI must parse every command in these files.
 */
import assert from 'node:assert/strict'
import { execFile, execFileSync, spawnSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { networkInterfaces, tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { validate } from 'dockerfile-utils'
import { parse } from 'yaml'
import { COMMANDS as TABLE, withSubcommands } from '../../src/cli/commands.ts'
import { parseOptions } from '../../src/cli/options.ts'
import { freePorts } from '../../src/platform/world/node/index.ts'
import { allReady, startCluster, until } from '../support/cluster.testkit.ts'
import { at, deployPath, find, lint, render, renderFor, runScript, type Manifest } from './deploy.testkit.ts'
import { missing } from '../compatibility/etcd/etcd.testkit.ts'
import { withKubernetes } from './kubernetes.testkit.ts'

const COMMANDS = await Promise.all(TABLE.map(withSubcommands))

const root = fileURLToPath(new URL('../../..', import.meta.url))

/** Throws if the CLI cannot parse these arguments. */
function understand(words: readonly string[]): ReturnType<typeof parseOptions> {
  const [name, ...rest] = words
  const command = COMMANDS.find((one) => one.name === name)
  assert.ok(command !== undefined, `there is no command ${name}`)
  const part = command.subcommands?.find((one) => one.name === rest[0])
  return parseOptions(command.name, rest, (part ?? command).options)
}

function assertBackupThenPrune(commands: readonly ReturnType<typeof understand>[], target: string): void {
  const [backup, prune] = commands
  assert.deepEqual(
    commands.map(({ positionals }) => positionals),
    [
      ['create', target],
      ['prune', target],
    ],
  )
  assert.deepEqual([backup?.text('space'), prune?.text('keep')], [undefined, '14d'])
}

const VARIANTS: readonly (readonly string[])[] = [
  ['insecure=true'],
  [
    'tls.secretName=db-tls',
    'tls.clientCertAuth=true',
    'serviceMonitor.enabled=true',
    'antiAffinity=required',
    'service.type=LoadBalancer',
  ],
  [
    'insecure=true',
    'replicas=5',
    'clusterKey.secretName=mine',
    'persistence.storageClass=fast',
    'extraArgs={--cluster-token,prod,--quota-bytes,8000000000}',
  ],
  ['insecure=true', 'autoscale.max=8', 'userSecretName=db-user'],
  ['insecure=true', 'spacePorts.orders=7801', 'spacePorts.carts=7802'],
  ['insecure=true', 'replicas=1', 'bootstrapReplicas=1', 'imagePullSecrets[0].name=pull', 'priorityClassName=high'],
]

describe('the chart', { skip: missing('helm') }, () => {
  test('helm lint passes, and invalid settings are rejected', () => {
    for (const settings of VARIANTS) assert.match(lint(settings), /0 chart\(s\) failed/)
    assert.throws(() => render([]), /Without TLS the network/)
    assert.throws(() => render(['insecure=true', 'replicas=2']), /could not begin/)
    assert.throws(() => render(['insecure=true', 'tls.clientCertAuth=true']), /needs tls.secretName/)
    assert.throws(() => render(['insecure=true', 'replicas=0']), /replicas/)
    assert.throws(() => render(['insecure=true', 'persistence.size=big']), /size/)
  })

  test('the rendered manifests match the Kubernetes API types', async () => {
    const manifests = VARIANTS.flatMap((settings, i) => render(settings, i % 2 === 1))
    const known = manifests.filter(({ apiVersion }) => apiVersion !== 'monitoring.coreos.com/v1')
    assert.ok(known.length >= 4 * 7)
    // The compiler reports a field that the API does not have, but only in a literal. So the manifests are written as
    // literals.
    const directory = join(root, 'dist', '.deploy-types')
    mkdirSync(directory, { recursive: true })
    const file = join(directory, 'manifests.ts')
    const lines = known.map(({ apiVersion, kind }, i) => {
      const from = `kubernetes-models/${apiVersion}`
      return `import type { I${kind} as T${i} } from '${from}'\nexport const m${i}: T${i} = ${JSON.stringify(known[i])}`
    })
    writeFileSync(file, lines.join('\n'))
    const tsc = join(root, 'node_modules', 'typescript', 'bin', 'tsc')
    const flags = [
      '--noEmit',
      '--strict',
      '--skipLibCheck',
      '--ignoreConfig',
      '--module',
      'nodenext',
      '--target',
      'es2023',
    ]
    const { stdout, status } = spawnSync(process.execPath, [tsc, ...flags, file], { encoding: 'utf8', cwd: directory })
    assert.equal(status, 0, stdout)
    // The compiler must report a field that is misspelled.
    writeFileSync(file, lines.join('\n').replace('"podManagementPolicy"', '"podManagmentPolicy"'))
    const wrong = spawnSync(process.execPath, [tsc, ...flags, file], { encoding: 'utf8', cwd: directory })
    assert.match(wrong.stdout, /podManagmentPolicy/)
    rmSync(directory, { recursive: true })
    // Schemas check what types cannot express: formats, patterns and bounds.
    for (const manifest of known) {
      const module = (await import(`kubernetes-models/${manifest.apiVersion}`)) as Readonly<
        Record<string, new (data: unknown) => { validate(): void }>
      >
      const Model = module[manifest.kind]
      assert.ok(Model !== undefined, manifest.kind)
      new Model(manifest).validate()
    }
  })

  test('servers start at once, find each other before they are ready, and leave one at a time', () => {
    const manifests = render(['insecure=true'])
    const set = find(manifests, 'StatefulSet', 'db-skein')
    const peers = find(manifests, 'Service', 'db-skein-peers')
    const budget = find(manifests, 'PodDisruptionBudget', 'db-skein')
    assert.equal(at(budget, 'spec.unhealthyPodEvictionPolicy'), 'IfHealthyBudget', 'an unready pod may vote')
    assert.equal(at(set, 'spec.podManagementPolicy'), 'Parallel')
    assert.deepEqual([at(peers, 'spec.clusterIP'), at(peers, 'spec.publishNotReadyAddresses')], ['None', true])
    assert.equal(at(set, 'spec.serviceName'), 'db-skein-peers')
    assert.equal(at(budget, 'spec.maxUnavailable'), 1)
    const labels = at(set, 'spec.template.metadata.labels') as Readonly<Record<string, string>>
    const selectors = [
      at(set, 'spec.selector.matchLabels'),
      at(budget, 'spec.selector.matchLabels'),
      at(peers, 'spec.selector'),
      at(find(manifests, 'Service', 'db-skein'), 'spec.selector'),
    ]
    for (const selector of selectors) {
      const wanted = Object.entries(selector as Record<string, string>)
      assert.ok(wanted.length === 3 && wanted.every(([name, value]) => labels[name] === value))
    }
    // The job that removes members is no server, and must not be labelled as one.
    const job = find(render(['insecure=true'], true), 'Job', 'db-skein-shrink')
    assert.notEqual(at(job, 'spec.template.metadata.labels', 'app.kubernetes.io/component'), 'server')
    const more = find(render(VARIANTS[2] ?? []), 'StatefulSet', 'db-skein')
    const args = ['--cluster-token', 'prod', '--quota-bytes', '8000000000']
    assert.deepEqual(at(more, 'spec.template.spec.containers.0.args'), args)
    const pod = at(set, 'spec.template.spec')
    assert.ok(Number(at(pod, 'terminationGracePeriodSeconds')) >= 10)
    const paths = ['startup', 'liveness', 'readiness'].map((probe) =>
      at(pod, `containers.0.${probe}Probe.httpGet.path`),
    )
    assert.deepEqual(paths, ['/version', '/version', '/readyz?exclude=data_corruption'])
    const mounts = at(pod, 'containers.0.volumeMounts') as readonly { readonly name: string }[]
    const volumes = [...(at(pod, 'volumes') as typeof mounts), { name: 'data' }].map(({ name }) => name)
    assert.deepEqual(mounts.map(({ name }) => name).sort(), volumes.sort())
  })

  test('Prometheus gives the servers the labels that the sample rules are tested with', () => {
    const manifests = render(['insecure=true', 'serviceMonitor.enabled=true'])
    const monitor = find(manifests, 'ServiceMonitor', 'db-skein')
    const wanted = Object.entries(at(monitor, 'spec.selector.matchLabels') as Readonly<Record<string, string>>)
    const services = manifests.filter(
      ({ kind, metadata: { labels } }) =>
        kind === 'Service' && wanted.every(([name, value]) => labels?.[name] === value),
    )
    // The Prometheus operator names the job after the service, unless it is told otherwise.
    assert.equal(at(monitor, 'spec.jobLabel'), undefined)
    assert.equal(services.length, 1)
    const job = `job="${services[0]?.metadata.name}"`
    assert.ok(readFileSync(deployPath('prometheus/skein.rules.test.yml'), 'utf8').includes(job), job)
  })

  test('the cluster key has 64 hex digits, is kept, and is not generated if an existing one could be hidden', async () => {
    const secretOf = (manifests: readonly Manifest[]): Manifest => find(manifests, 'Secret', 'db-skein-cluster-key')
    const made = await withKubernetes({}, async (url) => secretOf(await renderFor(url, ['insecure=true'], false)))
    const key = String(at(made, 'data.cluster-key'))
    assert.match(Buffer.from(key, 'base64').toString(), /^[0-9a-f]{64}$/)
    assert.equal(at(made, 'metadata.annotations', 'helm.sh/resource-policy'), 'keep')
    const secrets = { 'db-skein-cluster-key': { 'cluster-key': key } }
    const later = await withKubernetes(secrets, async (url) => secretOf(await renderFor(url, ['insecure=true'], true)))
    assert.equal(at(later, 'data.cluster-key'), key)
    assert.throws(() => render(['insecure=true', 'clusterKey.secretName=']), /name it in clusterKey.secretName/)
    const given = render(['insecure=true', 'clusterKey.secretName=mine'])
    assert.ok(given.every(({ kind }) => kind !== 'Secret'))
  })

  const startScript = (manifests: readonly Manifest[]): string =>
    String(at(find(manifests, 'ConfigMap', 'db-skein-start'), 'data', 'start.sh'))

  test('a pod accepts a second cluster key only if it has mounted one', () => {
    const manifests = render(['insecure=true', 'clusterKey.secretName=old', 'clusterKey.acceptSecretName=new'])
    const entry = (list: string, name: string): unknown =>
      (at(find(manifests, 'StatefulSet', 'db-skein'), `spec.template.spec.${list}`) as unknown[]).find(
        (one) => at(one, 'name') === name,
      )
    const file = `${String(at(entry('containers.0.volumeMounts', 'accepted-key'), 'mountPath'))}/cluster-key`
    assert.equal(at(entry('volumes', 'accepted-key'), 'secret.secretName'), 'new')
    assert.equal(at(entry('containers.0.env', 'ACCEPTED_KEY_FILE'), 'value'), file)
    const flagWith = (more: Record<string, string>): string | undefined => {
      const environment = { POD_NAME: 'db-skein-0', POD_IP: '10.1.2.3', DATA: '/nowhere', ...more }
      const skein = `case "$1" in member) false ;; *) printf '%s\\n' "$@" ;; esac`
      return understand(runScript(startScript(manifests), environment, skein)).text('accept-cluster-key-file')
    }
    assert.deepEqual([flagWith({ ACCEPTED_KEY_FILE: file }), flagWith({})], [file, undefined])
  })

  test('the first servers bootstrap a cluster and later ones join, with valid options', () => {
    let [isRunning, podAddress] = [false, '10.1.2.3']
    const started = (
      settings: readonly string[],
      pod: string,
      ...more: readonly string[]
    ): ReturnType<typeof understand> => {
      const script = startScript(render(settings)).replace('set -eu', `set -eu; set -- ${more.join(' ')}`)
      const skein = `case "$1" in member) ${isRunning} ;; *) printf '%s\\n' "$@" ;; esac`
      return understand(runScript(script, { POD_NAME: pod, POD_IP: podAddress, DATA: '/nowhere' }, skein))
    }
    const members = [0, 1, 2].map((i) => `db-skein-${i}=db-skein-${i}.db-skein-peers.data.svc:7701`).join(',')
    const first = started(['insecure=true', 'replicas=5'], 'db-skein-2')
    assert.deepEqual([first.text('cluster'), first.text('join')], [members, undefined])
    assert.deepEqual([first.text('name'), first.flag('insecure')], ['db-skein-2', true])
    assert.equal(first.text('advertise'), 'db-skein-2.db-skein-peers.data.svc:7701')
    assert.equal(first.text('listen'), '0.0.0.0:7701')
    // Kubernetes asks the pod's own address whether it is ready.
    podAddress = 'fd00::3'
    assert.equal(started(['insecure=true'], 'db-skein-2').text('listen'), '[::]:7701')
    const later = started(['tls.secretName=db-tls', 'replicas=5'], 'db-skein-3', '--quota-bytes', '9')
    assert.deepEqual([later.text('cluster'), later.text('join')], [undefined, 'db-skein.data.svc:7701'])
    assert.deepEqual([later.text('tls-ca'), later.flag('insecure')], ['/etc/skein/tls/ca.crt', false])
    assert.equal(later.text('quota-bytes'), '9')
    assert.equal(later.flag('client-cert-auth'), false)
    const guarded = started(['tls.secretName=db-tls', 'tls.clientCertAuth=true'], 'db-skein-0')
    assert.equal(guarded.flag('client-cert-auth'), true)
    isRunning = true
    const again = started(['insecure=true'], 'db-skein-2')
    assert.deepEqual([again.text('cluster'), again.text('join')], [undefined, 'db-skein.data.svc:7701'])
  })

  test('a server restarts on an unwritable disk', () => {
    const directory = mkdtempSync(join(tmpdir(), 'skein-start-'))
    // Nothing can be written to a directory.
    mkdirSync(join(directory, 'data.pod'))
    const script = startScript(render(['insecure=true']))
    const pod = { POD_NAME: 'db-skein-0', POD_UID: 'one', POD_IP: '10.1.2.3', DATA: join(directory, 'data') }
    const started = runScript(script, pod, `case "$1" in member) true ;; *) echo "$1" ;; esac`)
    assert.deepEqual(started, ['server'])
    rmSync(directory, { recursive: true })
  })

  test('Argo CD, which runs the job also before the first installation, can install the chart', () => {
    const first = render(['insecure=true'])
    assert.deepEqual(render(['insecure=true']), first)
    const job = find(first, 'Job', 'db-skein-shrink')
    // Nothing else of the chart is there when the job runs.
    const pod = at(job, 'spec.template.spec') as Readonly<Record<string, unknown>>
    assert.equal(pod['serviceAccountName'], undefined)
    const script = at(pod, 'containers.0.command.2') as string
    const [list, unreachable] = ['echo asked', 'echo asked; return 1']
    assert.deepEqual(runScript(script, {}, list, 'true'), [], 'nobody is asked if there is no service yet')
    assert.throws(() => runScript(script, {}, unreachable, 'false'), 'a cluster that does not answer changes nothing')
    // The script asks with this program whether the service is missing.
    const program = /node -e '([^']+)'/.exec(script)?.[1] ?? ''
    const lookup = (code: string | undefined): number | null => {
      const error = JSON.stringify(code === undefined ? null : { code })
      const dns = `require('node:dns').lookup = (name, done) => { if (name !== 'db-skein.data.svc') throw name; done(${error}) };`
      return spawnSync(process.execPath, ['-e', `${dns}${program}`, 'db-skein.data.svc']).status
    }
    assert.deepEqual([lookup('ENOTFOUND'), lookup('EAI_AGAIN'), lookup(undefined)], [0, 1, 1])
    const without = render(['insecure=true', 'removeMembers=false'])
    assert.ok(without.every(({ kind }) => kind !== 'Job'))
  })

  test('an upgrade needs a failure margin only while a server is down', () => {
    const program = readFileSync(deployPath('helm/skein/files/check-margin.cjs'), 'utf8')
    const passes = (up: readonly boolean[], servers: number, REPLACED_FIRST = '', complete = true): boolean => {
      const members = up.map((takesPart, i) => ({ name: `db-skein-${i}`, up: takesPart, takesPart }))
      const input = JSON.stringify({ members, failureMargin: { servers, complete } })
      return spawnSync(process.execPath, ['-e', program], { input, env: { REPLACED_FIRST } }).status === 0
    }
    assert.ok(passes([true], 0))
    assert.ok(passes([false, true, true, true, true], 1))
    assert.ok(!passes([false, true, true, true, true], 1, '', false))
    assert.ok(!passes([true, true, false], 0))
    assert.ok(passes([true, true, false], 0, 'last'))
    assert.ok(!passes([true, false, true], 0, 'last'))
    const autoscaled = render(['insecure=true', 'autoscale.max=5', 'autoscale.omitReplicas=true'])
    assert.equal(at(find(autoscaled, 'Job', 'db-skein-check'), 'metadata.annotations', 'helm.sh/hook'), 'pre-upgrade')
    assert.equal(at(find(autoscaled, 'StatefulSet', 'db-skein'), 'spec.replicas'), undefined)
  })

  test('a rollback is refused if its size would stop members', () => {
    const listing = (size: number): string =>
      `echo '${JSON.stringify(Array.from({ length: size }, (_, i) => ({ name: `db-skein-${i}` })))}'`
    for (const setting of ['replicas=3', 'requireFailureMargin=false', 'autoscale.max=9']) {
      const job = find(render(['insecure=true', setting]), 'Job', 'db-skein-check-size')
      assert.equal(at(job, 'metadata.annotations', 'helm.sh/hook'), 'pre-rollback')
      const script = at(job, 'spec.template.spec.containers.0.command.2') as string
      for (const size of [2, 3]) assert.deepEqual(runScript(script, {}, listing(size)), [])
      assert.throws(() => runScript(script, {}, listing(4)), { stderr: /would stop the member db-skein-3/ })
      for (const skein of [listing(4), 'false'])
        assert.throws(() => runScript(script, {}, skein), {
          stderr: /pending-rollback.*helm rollback db REVISION --no-hooks/,
        })
    }
  })

  test('a rollback from a fixed size does not remove spec.replicas', () => {
    const job = find(
      render(['insecure=true', 'autoscale.max=9', 'autoscale.omitReplicas=true']),
      'Job',
      'db-skein-check-size',
    )
    const script = at(job, 'spec.template.spec.containers.0.command.2') as string
    assert.deepEqual(runScript(script, {}, `echo '{"policy":{"min":3,"max":9}}'`), [])
    assert.throws(() => runScript(script, {}, 'echo {}'), { stderr: /all servers but one/ })
  })

  test('every container names the resources that a ResourceQuota counts', () => {
    for (const setting of ['replicas=3', 'autoscale.max=5']) {
      const containers = render(['insecure=true', 'resources.limits.cpu=2', setting]).flatMap((manifest) =>
        ['containers', 'initContainers'].flatMap((list) => at(manifest, 'spec.template.spec', list) ?? []),
      )
      assert.ok(containers.length >= 5)
      for (const container of containers)
        for (const path of ['requests.cpu', 'requests.memory', 'limits.cpu', 'limits.memory'])
          assert.ok(at(container, `resources.${path}`), `${String(at(container, 'name'))} lacks ${path}`)
    }
  })

  test('scaling down first removes exactly the last members', () => {
    const script = (replicas: number): string =>
      at(
        find(render(['insecure=true', `replicas=${replicas}`], true), 'Job', 'db-skein-shrink'),
        'spec.template.spec.containers.0.command.2',
      ) as string
    const list = JSON.stringify([0, 1, 2, 3, 4].map((i) => ({ name: `db-skein-${i}` })))
    const skein = `case "$2" in list) echo '${list}' ;; *) echo "$@" ;; esac`
    const removals = runScript(script(3), {}, skein)
    assert.deepEqual(
      removals.map((line) => understand(line.split(' ')).positionals),
      [
        ['remove', 'db-skein-4'],
        ['remove', 'db-skein-3'],
      ],
    )
    assert.deepEqual(runScript(script(5), {}, skein), [])
    const large = JSON.stringify([12, 126, 999].map((i) => ({ name: `db-skein-${i}` })))
    assert.equal(runScript(script(126), {}, skein.replace(list, large)).length, 2)
  })
})

describe('the systemd units', { skip: missing('systemd-analyze') }, () => {
  const read = (name: string): string => readFileSync(deployPath(`systemd/${name}`), 'utf8')

  /** Parses a service's commands, after substituting the variables of its environment file. */
  function commandsOf(service: string): readonly ReturnType<typeof understand>[] {
    const file = /^EnvironmentFile=\/etc\/skein\/(.+)$/m.exec(read(service))?.[1] ?? ''
    const variables = new Map(Array.from(read(file).matchAll(/^(\w+)=(.*)$/gm), ([, name, value]) => [name, value]))
    return Array.from(read(service).matchAll(/^ExecStart=(.+)$/gm), ([, line = '']) => {
      const expanded = line.replaceAll(/\$\{?(\w+)\}?/g, (text, name: string) => variables.get(name) ?? text)
      const [program, ...words] = expanded.trim().split(' ')
      assert.equal(program, 'skein')
      return understand(words)
    })
  }

  test('systemd accepts them, and rates the services as sandboxed', () => {
    const directory = mkdtempSync(join(tmpdir(), 'skein-unit-'))
    const units = readdirSync(deployPath('systemd')).filter((name) => !name.endsWith('.env'))
    assert.deepEqual(units.toSorted(), ['skein-backup.service', 'skein-backup.timer', 'skein.service'])
    // `skein` is not installed on this machine, so another program takes its place.
    for (const name of units)
      writeFileSync(join(directory, name), read(name).replaceAll('=skein ', `=${process.execPath} `))
    const paths = units.map((name) => join(directory, name))
    const { status, stderr } = spawnSync('systemd-analyze', ['verify', ...paths], { encoding: 'utf8' })
    assert.deepEqual([status, stderr.split('\n').filter((line) => line.includes('skein'))], [0, []])
    // The scale goes from 0 to 100, and the tool calls up to 20 "OK".
    for (const path of paths.filter((one) => one.endsWith('.service')))
      execFileSync('systemd-analyze', ['security', '--offline=true', '--threshold=20', path], { stdio: 'pipe' })
    rmSync(directory, { recursive: true })
  })

  test("the server's command parses", () => {
    assert.equal(commandsOf('skein.service')[0]?.text('listen'), '10.0.0.1:7701')
  })

  test('the backup service saves everything to its writable directory, and then prunes it', () => {
    const directory = /^StateDirectory=(.+)$/m.exec(read('skein-backup.service'))?.[1]
    assertBackupThenPrune(commandsOf('skein-backup.service'), `/var/lib/${directory}`)
  })
})

describe('the image', () => {
  const text = readFileSync(deployPath('docker/Dockerfile'), 'utf8')

  test('the Dockerfile is valid, and copies only existing, unignored paths', () => {
    assert.deepEqual(validate(text), [])
    const kept = readFileSync(join(root, '.dockerignore'), 'utf8').split('\n')
    for (const [, words = ''] of text.matchAll(/^COPY (?!--from)(.+)$/gm)) {
      for (const path of words.split(' ').slice(0, -1)) {
        assert.ok(statSync(join(root, path)), path)
        assert.ok(kept.includes(`!${path.replace(/^\.\//, '')}`), `${path} is ignored`)
      }
    }
    // The image must copy every folder that the build reads. Otherwise its build would fail, and nothing else would
    // show it.
    const [, inputs = ''] =
      /const inputs = \[([^\]]+)\]/.exec(readFileSync(join(root, 'scripts/build.mjs'), 'utf8')) ?? []
    const folders = Array.from(inputs.matchAll(/'(\w+)'/g), ([, folder]) => folder)
    assert.ok(folders.includes('src') && folders.length > 5, folders.join())
    for (const folder of folders) assert.match(text, new RegExp(`^COPY ${folder} ./${folder}$`, 'm'))
    for (const driver of ['ioredis', 'pg'])
      assert.match(text, new RegExp(`'dependencies.${driver}=.*devDependencies.${driver}.*npm prune`, 's'))
    const last = text.slice(text.lastIndexOf('\nFROM '))
    assert.match(last, /^USER 1000:1000$/m)
    assert.match(last, /^STOPSIGNAL SIGTERM$/m)
    assert.ok(!/^(?:RUN|COPY).*(?:npm|apt)/m.test(last), 'the last stage installs nothing')
  })

  test('the health check passes without a quorum, and fails without a server', async () => {
    const cluster = await startCluster(2)
    const [endpoint] = cluster.endpoints
    const check = async (path: string): Promise<number> => {
      const env = { ...process.env, SKEIN_HEALTH_URL: `http://${endpoint}${path}` }
      const ran = promisify(execFile)(process.execPath, [deployPath('docker/healthcheck.mjs')], { env })
      return ran.then(() => 0).catch((error: { readonly code: number }) => error.code)
    }
    const script = readFileSync(deployPath('docker/healthcheck.mjs'), 'utf8')
    const path = /'http:\/\/127\.0\.0\.1:7701(\/\w+)'/.exec(script)?.[1] as string
    try {
      await new Promise<void>((stopped) => cluster.servers[1]?.running.stop(stopped))
      await until(() => cluster.servers[0]?.running.status().leader === undefined)
      assert.deepEqual([await check('/readyz'), await check(path)], [1, 0])
    } finally {
      await cluster.close()
    }
    assert.equal(await check(path), 1)
  })
})

const hasIPv6 = Object.values(networkInterfaces()).some((all) => all?.some(({ address }) => address === '::1'))

test('a server that listens on [::] answers on IPv6 and IPv4', { skip: !hasIPv6 && 'no IPv6 here' }, async () => {
  const [port = 0] = await freePorts(1)
  const members = [{ name: 'S1', address: `127.0.0.1:${port}` }]
  const cluster = await startCluster(1, { listen: `[::]:${port}`, cluster: members, insecure: true })
  try {
    await allReady([`[::1]:${port}`, `127.0.0.1:${port}`])
  } finally {
    await cluster.close()
  }
})

test('the lab campaign is a valid Kubernetes job whose pods divide the seeds', async () => {
  const job = parse(readFileSync(deployPath('kubernetes/lab-campaign.yaml'), 'utf8')) as Manifest
  const { Job } = await import('kubernetes-models/batch/v1')
  const model = (data: unknown): void => new Job(data as ConstructorParameters<typeof Job>[0]).validate()
  model(job)
  assert.throws(() => model({ ...job, spec: { ...(job['spec'] as object), completions: 'ten' } }))
  assert.equal(at(job, 'spec.completionMode'), 'Indexed')
  const args = at(job, 'spec.template.spec.containers.0.args') as readonly string[]
  const shards = Number(at(job, 'spec.completions'))
  const first = understand(args.map((word) => word.replace('$(JOB_COMPLETION_INDEX)', '0')))
  assert.deepEqual([first.positionals, first.text('shard')], [['run'], `0/${shards}`])
  assert.equal(at(job, 'spec.parallelism'), shards)
})

test(
  "the backup CronJob is valid, backs up the chart's service, and then prunes",
  { skip: missing('helm') },
  async () => {
    const job = parse(readFileSync(deployPath('kubernetes/backup-cronjob.yaml'), 'utf8')) as Manifest
    const { CronJob } = await import('kubernetes-models/batch/v1')
    const model = (data: unknown): void => new CronJob(data as ConstructorParameters<typeof CronJob>[0]).validate()
    model(job)
    assert.throws(() => model({ ...job, spec: { ...(job['spec'] as object), schedule: 3 } }))
    assert.equal(at(job, 'spec.concurrencyPolicy'), 'Forbid')
    const pod = at(job, 'spec.jobTemplate.spec.template.spec')
    const commands = ['initContainers', 'containers'].map((list) => understand(at(pod, `${list}.0.args`) as string[]))
    assertBackupThenPrune(commands, 's3://backups/skein')
    const service = find(render(['insecure=true']), 'Service', 'db-skein')
    assert.equal(commands[0]?.text('endpoints'), `db-skein.default.svc:${Number(at(service, 'spec.ports.0.port'))}`)
  },
)

test('the commands in docs/operations parse, and the files that they name exist', () => {
  const folder = join(root, 'docs', 'operations')
  const pages = readdirSync(folder).map((name) => join(folder, name))
  const text = [...pages, join(root, 'docs/guides/spaces.md')].map((page) => readFileSync(page, 'utf8')).join('\n')
  const blocks = [...text.matchAll(/```sh\n([^]*?)```/g)].map(([, block]) => block as string)
  const lines = blocks.flatMap((block) => block.split(/\n| && /)).map((line) => line.replace(/\s+#.*$/, ''))
  const commands = lines.flatMap((line) => /^(?:docker run .*? )?skein (.+)$/.exec(line)?.[1] ?? [])
  assert.ok(commands.length >= 50)
  for (const command of commands) understand(command.split(/ +/))
  execFileSync('sh', ['-n'], { input: blocks.join('\n') })
  for (const [, path = ''] of text.matchAll(/\b(deploy\/[\w./-]*)/g)) assert.ok(statSync(join(root, path)), path)
})
