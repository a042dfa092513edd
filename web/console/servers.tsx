/** The table of servers: state, zone, version and resource usage. */
import type { JSX } from 'preact'
import {
  describeArchive,
  describeLargeCluster,
  formatDuration,
  formatSize,
  type ServerProbe,
  slowServersIn,
} from '../../src/ops/health/index.ts'
import { Badge, type Tone } from './controls.tsx'
import { byName, escapeText } from './escape.ts'
import { usePage } from './page.tsx'
import type { ServerVitals } from './server-vitals.ts'
import type { Survey } from './survey.ts'
import { formatTimestamp } from './units.ts'

const WORST_FIRST: readonly Tone[] = ['bad', 'warn', 'info', 'neutral', 'good']

type State = readonly [label: string, tone: Tone]
type ListedServer = { readonly server: ServerProbe; readonly state: State; readonly address: string }

export function Servers({ survey }: { readonly survey: Survey }): JSX.Element {
  const { health, servers, spaces, large, vitals } = survey
  const { probes, leader, isParticipating } = health.cluster
  const busy = slowServersIn(health.cluster)
  const all = probes
    .map((server, at): ListedServer => ({
      server,
      state: busy.includes(server) ? ['slow', 'warn'] : stateOf(server, at === leader, isParticipating[at] === true),
      address: servers.find(({ member }) => member.id === server.id)?.address ?? server.address,
    }))
    .toSorted((one, other) => byName(one.server.name, other.server.name))
  if (large !== undefined)
    all.sort((one, other) => WORST_FIRST.indexOf(one.state[1]) - WORST_FIRST.indexOf(other.state[1]))
  const replicas = spaces.flatMap(({ replicas, dataServers = [] }) => replicas.concat(dataServers))
  const zones = new Map(replicas.flatMap(({ memberId, zone }) => (zone === undefined ? [] : [[memberId, zone]])))
  return (
    <section class="card">
      <div class="head">
        <h2>Servers</h2>
        {survey.archive !== undefined && <span class="dim">Continuous backup: {describeArchive(survey.archive)}</span>}
        {vitals.size > 0 && (survey.archive === undefined || survey.lastBackupMs > 0) && (
          <span class="dim">Last backup: {describeBackup(survey.lastBackupMs)}</span>
        )}
      </div>
      {large && <p class="dim">{describeLargeCluster(large)}</p>}
      <table class="servers">
        <thead>
          <tr>
            <th>Name</th>
            <th>State</th>
            <th>Zone</th>
            <th>Version</th>
            <th class="number">Uptime</th>
            <th class="number">CPU</th>
            <th class="number">Memory</th>
            <th class="number">Free disk</th>
            <th class="number">Replicas</th>
            <th class="number">Data</th>
          </tr>
        </thead>
        <tbody>
          {all.map((row) => (
            <Row
              key={`${row.server.id}`}
              {...row}
              zone={zones.get(row.server.id ?? 0n)}
              vitals={vitals.get(row.server.id ?? 0n)}
              replicas={
                spaces.filter(({ replicas }) => replicas.some(({ memberId }) => memberId === row.server.id)).length
              }
            />
          ))}
        </tbody>
      </table>
    </section>
  )
}

function describeBackup(atMs: number): string {
  if (atMs === 0) return 'none of the whole store (a file of one space does not count)'
  return `${formatTimestamp(atMs)}, ${formatDuration(Math.max(1_000, Date.now() - atMs))} ago`
}

type RowProps = ListedServer & {
  readonly replicas: number
  readonly zone: string | undefined
  readonly vitals: ServerVitals | undefined
}

function Row({ server, state: [label, tone], address, replicas, zone, vitals }: RowProps): JSX.Element {
  const { cluster } = usePage()
  const { name, status, seenBy, versionSeen } = server
  const blobBytes = vitals?.blobBytes ?? 0
  return (
    <tr>
      <th scope="row">
        {escapeText(name)}
        <small>{escapeText(address)}</small>
      </th>
      <td data-title="State">
        <Badge tone={tone}>{label}</Badge>
        {status === undefined && seenBy !== undefined && (
          <small>
            {/* Browsers offer to accept an untrusted certificate only for a page, never for a WebSocket. */}
            <a href={`${cluster.isSecure ? 'https' : 'http'}://${address}/console/`}>Open its own page</a>
          </small>
        )}
      </td>
      <td data-title="Zone">{escapeText(zone ?? '–')}</td>
      <td data-title="Version">{status?.skeinVersion ?? status?.version ?? versionSeen}</td>
      <Measure title="Uptime" value={vitals?.uptimeMs} format={formatDuration} />
      <Measure title="CPU" value={vitals?.cores} format={(cores) => `${Math.round(cores * 100)}\u00a0%`} />
      <Measure title="Memory" value={vitals?.memoryBytes} format={formatSize} />
      <Measure title="Free disk" value={vitals?.diskFreeBytes} format={formatSize}>
        {vitals?.diskBytes !== undefined && `of ${formatSize(vitals.diskBytes)}`}
      </Measure>
      <td data-title="Replicas" class="number">
        {replicas}
      </td>
      <Measure title="Data" value={status && status.dbSizeInUse + blobBytes} format={formatSize}>
        {blobBytes > 0 && `${formatSize(blobBytes)} in blobs`}
      </Measure>
    </tr>
  )
}

type MeasureProps = {
  readonly title: string
  readonly value: number | undefined
  readonly format: (value: number) => string
  /** A note below the value. */
  readonly children?: string | false
}

function Measure({ title, value, format, children }: MeasureProps): JSX.Element {
  return (
    <td data-title={title} class="number">
      {value === undefined ? '–' : format(value)}
      {typeof children === 'string' && <small>{children}</small>}
    </td>
  )
}

function stateOf({ status, seenBy, isNew, votes }: ServerProbe, isLeader: boolean, isParticipating: boolean): State {
  if (isNew === true) return ['never started', 'warn']
  if (status === undefined) return seenBy === undefined ? ['down', 'bad'] : ['not reachable from here', 'warn']
  if (isLeader) return ['leader', 'info']
  if (!isParticipating) return ['no leader', 'bad']
  if (status.isData === true) return ['data server', 'good']
  return votes === false ? ['learner', 'neutral'] : ['follower', 'good']
}
