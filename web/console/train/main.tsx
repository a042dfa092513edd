/**
 * The page of `skein demo train`: two simulated phones sync notes, each with its own local store and offline switch.
 */
import { render, type JSX } from 'preact'
import { openEdge, type Edge } from '../../../src/edge-web.ts'
import { Phone } from './phone.tsx'

type OpenPhone = { readonly path: string; readonly edge: Edge; readonly isInside: boolean }

/** The server keeps the tunnel (offline) state, so it survives a page reload. */
async function open(path: string): Promise<OpenPhone> {
  const tunnel = await fetch(`${path}/tunnel`)
  const edge = await openEdge({
    url: `${location.origin}${path}/skein/notes`,
    person: 'ann',
    keep: ['notes/'],
    token: async () => (await fetch(`${path}/token`)).text(),
  })
  return { path, edge, isInside: (await tunnel.text()) === 'inside' }
}

function Page({ phones }: { readonly phones: readonly OpenPhone[] }): JSX.Element {
  return (
    <main>
      <h1>Two phones and a train</h1>
      <p class="intro">
        Both phones have the same notes. Take both into a tunnel, change the same note on each, and come out again.
      </p>
      <div class="phones">
        {phones.map((phone, i) => (
          <Phone key={phone.path} {...phone} name={`Phone ${i + 1}`} />
        ))}
      </div>
    </main>
  )
}

Promise.all(['/phone-1', '/phone-2'].map(open)).then(
  (phones) => render(<Page phones={phones} />, document.body),
  (error: Error) => {
    document.body.textContent = `The phones cannot be opened: ${error.message}. Is skein demo train still running?`
  },
)
