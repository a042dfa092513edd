/**
 * `skein demo mars`: two clusters that never connect share a space, through real agents and a carrier that delays, loses
 * and damages their files. Each claim is verified before it is printed.
 */
import { execFile, spawn, type ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { promisify } from 'node:util'
import type { AvailableSpace } from '../../client/index.ts'
import { deploy } from '../../lab/real/index.ts'
import type { LinkStatus } from '../../ops/sites/index.ts'
import type { Connect } from '../client-session.ts'
import { STATUS_FILE } from '../site/status.ts'
import { SCRIPT } from '../up/up.ts'
import { expect, type Narrator } from './demo-failover.ts'
import { until } from './demo-until.ts'

/** Stands for the 20 minutes that light takes. */
const DELAY_MS = 1_000
const POLL_MS = 20

type MarsStage = { readonly directory: string; readonly cleanups: (() => Promise<void>)[] }
type Site = {
  readonly name: string
  readonly crew: AvailableSpace
  readonly link: string
  /** The directory of the site's radio, which takes outgoing files away. */
  readonly radio: string
  readonly options: readonly string[]
  agent?: ChildProcess
}
/** What happens to files that leave a site. */
type Carrier = { delivery: 'arrives' | 'lost' | 'damaged'; readonly sent: { earth: number; mars: number } }

export async function runMarsDemo(connect: Connect, narrator: Narrator, stage: MarsStage): Promise<void> {
  const { narrate } = narrator
  narrator.chapter('Earth and Mars each run a cluster. No connection joins them.')
  const [earth, mars] = await Promise.all([startSite('earth', connect, stage), startSite('mars', connect, stage)])
  await earth.crew.set('cargo').add('water')
  await earth.crew.counter('samples').add(10)
  const key = join(stage.directory, 'mars.key')
  await skein('site', 'invite', 'mars', '--as', 'earth', '--space', 'crew', '--out', key, ...earth.options)
  await skein('site', 'join', key, '--as', 'mars', ...mars.options)
  const carrier = startCarrier(earth, mars, stage)
  const startedMs = performance.now()
  for (const site of [earth, mars]) startAgent(site)
  await expectBoth([earth, mars], 'water: 10')
  expect(performance.now() - startedMs >= DELAY_MS, 'nothing should arrive faster than the carrier')
  narrate('Earth has invited Mars to the space crew. Their agents write encrypted files, which a radio carries.', {})
  narrate(
    `A file takes ${DELAY_MS / 1_000} s instead of 20 minutes. Mars now has Earth’s cargo list and its 10 samples.`,
    {
      first: await stateAt(mars),
    },
  )

  narrator.chapter('The Sun comes between them, and every file is lost.')
  carrier.delivery = 'lost'
  await earth.crew.set('cargo').add('seeds')
  await earth.crew.counter('samples').add(1)
  await mars.crew.set('cargo').delete('water')
  await mars.crew.counter('samples').add(2)
  await until('both have sent their writes', async () =>
    [earth, mars].every((site) => (statusOf(site)?.unacknowledged.bundles ?? 0) > 0),
  )
  const divergedValues = await Promise.all([earth, mars].map(stateAt))
  expect(divergedValues.join(' | ') === 'seeds,water: 11 | : 12', `the sites show ${divergedValues.join(' and ')}`)
  narrate('Both keep taking writes. Earth adds seeds and one sample. Mars uses up the water, and adds two.', {
    apart: divergedValues,
  })
  await kill(mars)
  startAgent(mars)
  narrate('The agent on Mars is killed with SIGKILL, and restarted. Its unacknowledged bundles are on its disk.', {})

  narrator.chapter('The signal returns, with noise at first.')
  carrier.delivery = 'damaged'
  const refusal = await until('Mars refuses a file', async () => statusOf(mars)?.refusals[0])
  expect(refusal.why.includes('fails authentication'), `the file was refused because ${refusal.why}`)
  expect((await stateAt(mars)) === divergedValues[1], 'a damaged file should change nothing')
  narrate(`A flipped bit changes nothing on Mars. Its agent refuses the file, because ${refusal.why}.`, { refusal })

  narrator.chapter('Files arrive again, each of them twice.')
  carrier.delivery = 'arrives'
  await expectBoth([earth, mars], 'seeds: 13')
  await until('all bundles are acknowledged', async () =>
    [earth, mars].every((site) => statusOf(site)?.unacknowledged.bundles === 0),
  )
  await expectBoth([earth, mars], 'seeds: 13')
  narrate('Each agent learns from the other’s reports what was lost, and sends it again.', { files: carrier.sent })
  narrate('The sites have converged. The water stays deleted, and each sample counts once: 10 + 1 + 2 = 13.', {
    agreed: await stateAt(earth),
  })
}

const skein = (...words: readonly string[]): Promise<unknown> =>
  promisify(execFile)(process.execPath, [SCRIPT, ...words])

async function startSite(name: string, connect: Connect, { directory, cleanups }: MarsStage): Promise<Site> {
  const [link, radio] = [join(directory, name, 'link'), join(directory, name, 'radio')]
  mkdirSync(radio, { recursive: true })
  const cluster = await deploy('skein', 1, 0, join(directory, name, 'servers'))
  const address = `127.0.0.1:${cluster.clientPorts[0]}`
  const client = connect({ endpoints: [address] })
  const crew = client.space('crew', { kind: 'available' })
  const site: Site = { name, crew, link, radio, options: ['--dir', link, '--endpoints', address] }
  cleanups.push(
    () => kill(site),
    () => cluster.close(),
  )
  for (const server of cluster.processes) server.start()
  await until(`${name} has the space`, async () => {
    if (!(await client.spaces.list()).some((space) => space.name === 'crew'))
      await client.spaces.create('crew', { kind: 'available' })
    return (await crew.counter('samples').get()) === 0
  })
  return site
}

function startAgent(site: Site): void {
  const words = ['site', 'sync', '--via', site.radio, '--queue', '--every', '100ms', ...site.options]
  site.agent = spawn(process.execPath, [SCRIPT, ...words], { stdio: 'ignore' })
}

async function kill({ agent }: Site): Promise<void> {
  if (agent === undefined || agent.exitCode !== null || agent.signalCode !== null) return
  agent.kill('SIGKILL')
  await once(agent, 'exit')
}

function statusOf({ link }: Site): LinkStatus | undefined {
  if (!readdirSync(link).includes(STATUS_FILE)) return undefined
  return JSON.parse(readFileSync(join(link, STATUS_FILE), 'utf8')) as LinkStatus
}

const stateAt = async ({ crew }: Site): Promise<string> =>
  `${(await crew.set('cargo').values()).join()}: ${await crew.counter('samples').get()}`

async function expectBoth(sites: readonly Site[], expected: string): Promise<void> {
  for (const site of sites)
    await until(`${site.name} shows ${expected}`, async () => (await stateAt(site)) === expected)
}

/** Takes each site's outgoing files, and delivers them twice, after `DELAY_MS` and after twice that. */
function startCarrier(earth: Site, mars: Site, { cleanups }: MarsStage): Carrier {
  const carrier: Carrier = { delivery: 'arrives', sent: { earth: 0, mars: 0 } }
  let inTransit: { readonly dueMs: number; readonly path: string; readonly bytes: Buffer }[] = []
  const collect = (from: Site, to: Site, name: keyof Carrier['sent']): void => {
    for (const link of readdirSync(from.radio)) {
      const outgoing = join(from.radio, link, name)
      mkdirSync(outgoing, { recursive: true })
      for (const file of readdirSync(outgoing).filter((name) => name.endsWith('.bundle'))) {
        const bytes = readFileSync(join(outgoing, file))
        rmSync(join(outgoing, file))
        carrier.sent[name]++
        if (carrier.delivery === 'damaged') bytes.writeUInt8(bytes.readUInt8(50) ^ 1, 50)
        const path = join(to.radio, link, name, file)
        const duplicates = [1, 2].map((times) => ({ dueMs: performance.now() + times * DELAY_MS, path, bytes }))
        if (carrier.delivery !== 'lost') inTransit.push(...duplicates)
      }
    }
  }
  const timer = setInterval(() => {
    collect(earth, mars, 'earth')
    collect(mars, earth, 'mars')
    const nowMs = performance.now()
    for (const { path, bytes } of inTransit.filter(({ dueMs }) => dueMs <= nowMs)) {
      mkdirSync(dirname(path), { recursive: true })
      writeFileSync(`${path}.part`, bytes)
      renameSync(`${path}.part`, path)
    }
    inTransit = inTransit.filter(({ dueMs }) => dueMs > nowMs)
  }, POLL_MS)
  cleanups.unshift(async () => clearInterval(timer))
  return carrier
}
