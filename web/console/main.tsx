/**
 * The web console at `/console/`: cluster health and a data browser. It is a Preact app that runs Skein's own client
 * over WebSockets (`world.ts`).
 *
 * **To add a view**, write `NAME.tsx` with one component and add it to `VIEWS`. Its URL is `#NAME/SPACE/PREFIX/KEY`
 * (`hrefOf`).
 * - `usePage()` has the route, the cluster, the user's permissions and `ask`. `useClient()` is the current space's
 *   client. For other kinds use `cluster.available(name)` or `cluster.sharded(name)`.
 * - `usePoll(async (client, signal) => …, inputs)` polls while the tab is visible, and `<PollResult of={…}>` renders the
 *   last result, and handles staleness, login and failover. Give each call a timeout and the signal. `readWithStaleFallback` falls
 *   back to a serializable read without a quorum.
 * - `<Action does="…" run={…}>` is a button for an action of `permissions.ts`, hidden without the permission. A destructive
 *   action first awaits `ask({ title, action, count, name })`. Afterwards call the poll's `refresh()`.
 * - `<Command words={['get']} keys={[key]} />` shows the equivalent CLI command.
 * - `<Paginated items={…}>` paginates a list.
 * - Keys and values are untrusted: escape them with `escapeBytes` or `escapeText`, and never render them as markup.
 */
import { render } from 'preact'
import { Changes } from './changes.tsx'
import { createCluster } from './cluster.ts'
import { Data } from './data.tsx'
import { ObjectBrowser } from './objects.tsx'
import { Layout } from './layout.tsx'
import { History } from './history.tsx'
import { Indexes } from './indexes.tsx'
import { Locks } from './locks.tsx'
import { Overview } from './overview.tsx'
import type { View } from './page.tsx'
import { Queues } from './queues.tsx'
import { Tables } from './tables.tsx'
import { Values } from './crdt-values.tsx'
import { openBrowserWorld } from './world.ts'

const VIEWS: readonly View[] = [
  { name: 'overview', title: 'Overview', Show: Overview },
  { name: 'files', title: 'Objects', Show: ObjectBrowser },
  { name: 'data', title: 'Keys', kinds: ['strong', 'sharded'], Show: Data },
  { name: 'tables', title: 'Tables', kinds: ['strong', 'sharded'], Show: Tables },
  { name: 'indexes', title: 'Indexes', kinds: ['strong', 'sharded'], Show: Indexes },
  { name: 'history', title: 'Past revisions', kinds: ['strong'], Show: History },
  { name: 'queues', title: 'Queues', kinds: ['strong'], Show: Queues },
  { name: 'locks', title: 'Locks', kinds: ['strong'], Show: Locks },
  { name: 'values', title: 'Values', kinds: ['available'], Show: Values },
  { name: 'changes', title: 'Live changes', kinds: ['strong', 'available', 'sharded'], Show: Changes },
]

const isSecure = location.protocol === 'https:'
const own = location.port === '' ? `${location.hostname}:${isSecure ? 443 : 80}` : location.host
const scheme = isSecure ? 'wss' : 'ws'
/** A relative URL, because a reverse proxy may mount the server under a path prefix. */
const ownUrl = new URL('ws', location.href).href.replace(/^http/, 'ws')

const world = openBrowserWorld(
  (address) => (address === own ? ownUrl : `${scheme}://${address}/console/ws`),
  (why) => {
    const note = document.createElement('p')
    note.className = 'problem'
    note.textContent = `This page stopped on an internal error. Reload it. (${why.message})`
    document.body.prepend(note)
  },
)
const seedAddresses =
  document.querySelector<HTMLMetaElement>('meta[name=servers]')?.content.split(' ').filter(Boolean) ?? []
render(<Layout cluster={createCluster(world, own, isSecure, seedAddresses)} views={VIEWS} />, document.body)
