/**
 * The fault injection page of `skein up --breakable`: partition links, stop servers, and compare a strong space with an
 * available one. The supervisor serves it, so it works with all servers down.
 */
import { render, type JSX } from 'preact'
import { useState } from 'preact/hooks'
import { Login } from '../login.tsx'
import { usePolledRequest } from '../poll.ts'
import { type BreakCommand, type BreakServer, type BreakState } from '../../../src/protocol/wire/index.ts'
import { openBrowserWorld } from '../world.ts'
import { createClients, type Kind } from './clients.ts'
import { Diagram } from './diagram.tsx'
import { Note } from './note.tsx'
import { sendCommand } from './supervisor.ts'

const PACE = { everyMs: 1_000, times: 1 }

const world = openBrowserWorld(
  (address) => `ws://${address}/console/ws`,
  (why) => {
    document.body.textContent = `This page stopped on an internal error. Reload it. (${why.message})`
  },
)
const clients = createClients(world)

/** Summarises the active faults in one sentence. */
function sentence({ servers, links }: BreakState): string {
  const away = servers.filter(({ state }) => state !== 'up').length
  const [cut, slow] = ['cut', 'slow'].map((state) => links.filter((link) => link.state === state).length)
  const parts = [
    ...(away > 0 ? [`${away} of ${servers.length} servers ${away === 1 ? 'is' : 'are'} away`] : []),
    ...(cut ? [`${cut} of ${links.length} links ${cut === 1 ? 'is' : 'are'} cut`] : []),
    ...(slow ? [`${slow} ${slow === 1 ? 'is' : 'are'} slow`] : []),
  ]
  return parts.length === 0 ? 'Everything works. Break it.' : `${parts.join(', ')}.`
}

type RowProps = {
  readonly server: BreakServer
  readonly does: (command: BreakCommand) => void
  /** Called if the server requires authentication. */
  readonly onClosed: () => void
}

function Row({ server, does, onClosed }: RowProps): JSX.Element {
  const { name, state, address } = server
  const note = (kind: Kind): JSX.Element => (
    <Note
      client={clients.of(address, kind)}
      server={name}
      kind={kind}
      // A refusal from before the login may arrive after it.
      onClosed={(refused) => refused === clients.of(address, kind) && onClosed()}
    />
  )
  const button = (what: 'kill' | 'pause' | 'start', label: string): JSX.Element => (
    <button
      type="button"
      class="quiet"
      aria-label={`${label} ${name}`}
      onClick={() => does({ do: what, server: name })}
    >
      {label}
    </button>
  )
  return (
    <tr>
      <th scope="row">
        {name} <small>{state}</small>
        {state === 'up' && [button('kill', 'Kill'), button('pause', 'Pause')]}
        {(state === 'down' || state === 'paused') && button('start', 'Start')}
      </th>
      <td data-title="Strong">{note('strong')}</td>
      <td data-title="Available">{note('available')}</td>
    </tr>
  )
}

function Page(): JSX.Element {
  const { value: state, problem, refresh } = usePolledRequest(async () => sendCommand({ do: 'look' }), [], PACE)
  const [refusal, setRefusal] = useState('')
  const [isClosed, setClosed] = useState(false)
  const does = (command: BreakCommand): void => {
    sendCommand(command)
      .then(() => setRefusal(''))
      .catch((error: Error) => setRefusal(error.message))
      .finally(refresh)
  }
  const trouble = refusal || (problem instanceof Error ? problem.message : '')
  if (state === undefined) return <main>{trouble || 'Asking skein up …'}</main>
  const minority = state.servers.slice(0, Math.floor(state.servers.length / 2)).map(({ name }) => name)
  const halves = `${minority.length} | ${state.servers.length - minority.length}`
  return (
    <main>
      <div role="status">
        <h1>{sentence(state)}</h1>
      </div>
      <p>
        Click a link to cut it, again to slow it, and again to heal it. Then write on both sides. The strong space
        rejects writes without a quorum. The available space accepts every write, and keeps both values if the writes
        were concurrent.
      </p>
      {trouble && (
        <p class="problem" role="alert">
          {trouble}
        </p>
      )}
      <div class="tools">
        <button type="button" onClick={() => does({ do: 'mend-all' })}>
          Heal all
        </button>
        {minority.length > 0 && (
          <button type="button" onClick={() => does({ do: 'split', servers: minority })}>
            Cut {halves}
          </button>
        )}
      </div>
      {isClosed && (
        <Login
          to="the cluster"
          login={async (user) => {
            const addresses = state.servers.map(({ address }) => address)
            await clients.login(addresses, user)
            setClosed(false)
          }}
        />
      )}
      <div class="columns">
        <Diagram state={state} does={does} />
        {state.isReady && (
          <table>
            <thead>
              <tr>
                <th>Server</th>
                <th>Strong</th>
                <th>Available</th>
              </tr>
            </thead>
            <tbody>
              {state.servers.map((server) => (
                <Row key={server.name} server={server} does={does} onClosed={() => setClosed(true)} />
              ))}
            </tbody>
          </table>
        )}
      </div>
      <small>A minute after this page is closed or hidden, links are healed and paused servers resume.</small>
    </main>
  )
}

render(<Page />, document.body)
