/** The table of servers: state, version and data size. */
import type { JSX } from 'preact'
import { formatSize, type ServerProbe, slowServersIn, describeLargeCluster } from '../../src/ops/health/index.ts'
import { Paginated } from './paginated.tsx'
import { escapeText } from './escape.ts'
import { usePage } from './page.tsx'
import type { Survey } from './survey.ts'

export function Servers({ survey: { health, servers, large } }: { readonly survey: Survey }): JSX.Element {
  const { asked, leader, takesPart } = health.standing
  const busy = slowServersIn(health.standing)
  const rows = asked.map((server, at) => ({
    server,
    state: busy.includes(server) ? 'is slow to answer' : stateOf(server, at === leader, takesPart[at] === true),
    address: servers.find(({ member }) => member.id === server.id)?.address ?? server.address,
  }))
  return (
    <section>
      <h2>Servers</h2>
      {large && <p>{describeLargeCluster(large)}</p>}
      <Paginated items={rows}>
        {(shown) => (
          <table>
            <thead>
              <tr>
                <th>Name</th>
                <th>State</th>
                <th>Version</th>
                <th class="number">Data</th>
              </tr>
            </thead>
            <tbody>
              {shown.map((row) => (
                <Row key={`${row.server.id}`} {...row} />
              ))}
            </tbody>
          </table>
        )}
      </Paginated>
    </section>
  )
}

type RowProps = { readonly server: ServerProbe; readonly state: string; readonly address: string }

function Row({ server, state, address }: RowProps): JSX.Element {
  const { cluster } = usePage()
  const { name, status, seenBy, isNew, versionSeen } = server
  const isDown = status === undefined && seenBy === undefined && isNew !== true
  return (
    <tr class={isDown ? 'bad' : undefined}>
      <th scope="row">
        {escapeText(name)}
        <small>{escapeText(address)}</small>
      </th>
      <td data-title="State">
        {state}
        {status === undefined && seenBy !== undefined && (
          <small>
            {/* Browsers offer to accept an untrusted certificate only for a page, never for a WebSocket. */}
            <a href={`${cluster.isSecure ? 'https' : 'http'}://${address}/console/`}>Open its own page</a>
          </small>
        )}
      </td>
      <td data-title="Version">{status?.skeinVersion ?? status?.version ?? versionSeen}</td>
      <td data-title="Data" class="number">
        {status && formatSize(status.dbSizeInUse)}
      </td>
    </tr>
  )
}

function stateOf({ status, seenBy, isNew, votes }: ServerProbe, isLeader: boolean, takesPart: boolean): string {
  if (isNew === true) return 'added, never started'
  if (status === undefined) return seenBy === undefined ? 'does not answer' : 'not reachable from here'
  if (isLeader) return 'leads'
  if (!takesPart) return 'has no leader'
  return votes === false ? 'learns' : 'follows'
}
