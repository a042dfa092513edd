/** A Hono web application with an embedded Skein server, so that it needs no other process. */
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { serve } from '@hono/node-server'
import { Hono } from 'hono'
import { codecs, Skein } from 'skein'

const dataDirectory = mkdtempSync(join(tmpdir(), 'skein-app-'))
const listen = `127.0.0.1:${process.env['SKEIN_PORT'] ?? 7799}`
// On several machines, give each server a name, the same list of members (`cluster`) and the same
// secret (`clusterKey`).
const server = await Skein.start({ dataDirectory, listen })
const { client } = server

const notes = client.with({ codec: codecs.text, prefix: 'notes/' })
const app = new Hono()
app.get('/visits/:page', async (c) => c.json({ visits: await client.counter(`visits/${c.req.param('page')}`).add() }))
app.get('/notes/:name', async (c) => {
  const note = await notes.get(c.req.param('name'))
  return note === undefined ? c.notFound() : c.text(note.value)
})
app.put('/notes/:name', async (c) => {
  const { revision } = await notes.put(c.req.param('name'), await c.req.text())
  return c.json({ revision })
})

const http = serve({ fetch: app.fetch, hostname: '127.0.0.1', port: 0 })
await once(http, 'listening')
const address = http.address()
const site = `http://127.0.0.1:${typeof address === 'object' ? address?.port : address}`
for (let i = 0; i < 3; i++) console.log(await (await fetch(`${site}/visits/home`)).text())
await fetch(`${site}/notes/today`, { method: 'PUT', body: 'buy milk' })
console.log(await (await fetch(`${site}/notes/today`)).text())

// A real application would keep running.
http.close()
await server.stop()
rmSync(dataDirectory, { recursive: true })
