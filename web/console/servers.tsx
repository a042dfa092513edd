/** The table of servers: state, version and data size. */
import type { JSX } from 'preact'
import { describeLargeCluster, formatSize, type ServerProbe, slowServersIn } from '../../src/ops/health/index.ts'
import { Badge, type Tone } from './controls.tsx'
import { byName, escapeText } from './escape.ts'
import { usePage } from './page.tsx'
import type { Survey } from './survey.ts'

const WORST_FIRST: readonly Tone[] = ['bad', 'warn', 'info', 'neutral', 'good']

type State = readonly [label: string, tone: Tone]
type ListedServer = { readonly server: ServerProbe; readonly state: State; readonly address: string }

export function Servers({ survey: { health, servers, spaces, large } }: { readonly survey: Survey }): JSX.Element {
  const { asked, leader, takesPart } = health.standing
  const busy = slowServersIn(health.standing)
  const all = asked
    .map((server, at): ListedServer => ({
      server,
      state: busy.includes(server) ? ['slow', 'warn'] : stateOf(server, at === leader, takesPart[at] === true),
      address: servers.find(({ member }) => member.id === server.id)?.address ?? server.address,
    }))
    .toSorted((one, other) => byName(one.server.name, other.server.name))
  if (large !== undefined)
    all.sort((one, other) => WORST_FIRST.indexOf(one.state[1]) - WORST_FIRST.indexOf(other.state[1]))
  return (
    <section class="card">
      <h2>Servers</h2>
      {large && <p class="dim">{describeLargeCluster(large)}</p>}
      <table>
        <thead>
          <tr>
            <th>Name</th>
            <th>Address</th>
            <th>State</th>
            <th>Version</th>
            <th class="number">Replicas</th>
            <th class="number">Data</th>
          </tr>
        </thead>
        <tbody>
          {all.map((row) => (
            <Row
              key={`${row.server.id}`}
              {...row}
              replicas={spaces.filter(({ copies }) => copies.some(({ memberId }) => memberId === row.server.id)).length}
            />
          ))}
        </tbody>
      </table>
    </section>
  )
}

function Row({
  server,
  state: [label, tone],
  address,
  replicas,
}: ListedServer & { readonly replicas: number }): JSX.Element {
  const { cluster } = usePage()
  const { name, status, seenBy, versionSeen } = server
  return (
    <tr>
      <th scope="row">{escapeText(name)}</th>
      <td data-title="Address" class="wide">
        {escapeText(address)}
      </td>
      <td data-title="State">
        <Badge tone={tone}>{label}</Badge>
        {status === undefined && seenBy !== undefined && (
          <small>
            {/* Browsers offer to accept an untrusted certificate only for a page, never for a WebSocket. */}
            <a href={`${cluster.isSecure ? 'https' : 'http'}://${address}/console/`}>Open its own page</a>
          </small>
        )}
      </td>
      <td data-title="Version">{status?.skeinVersion ?? status?.version ?? versionSeen}</td>
      <td data-title="Replicas" class="number">
        {replicas}
      </td>
      <td data-title="Data" class="number">
        {status && formatSize(status.dbSizeInUse)}
      </td>
    </tr>
  )
}

function stateOf({ status, seenBy, isNew, votes }: ServerProbe, isLeader: boolean, takesPart: boolean): State {
  if (isNew === true) return ['never started', 'warn']
  if (status === undefined) return seenBy === undefined ? ['down', 'bad'] : ['not reachable from here', 'warn']
  if (isLeader) return ['leader', 'info']
  if (!takesPart) return ['no leader', 'bad']
  if (status.isData === true) return ['data server', 'good']
  return votes === false ? ['learner', 'neutral'] : ['follower', 'good']
}
