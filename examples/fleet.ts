/**
 * A shop that scales to any number of instances. They share sessions, a rate limit, live settings, a mail queue and a
 * cron job. `test/fleet.long.test.ts` crashes instances in the simulator and kills real servers: no order is lost or
 * confirmed twice.
 */
import { Hono } from 'hono'
import { type Client, codecs, Skein, type Worker } from 'skein/client'
import { endpoints } from './endpoints.ts'

type Session = { readonly user: string }
type Mail = { readonly to: string; readonly about: string }
type Settings = { readonly greeting: string }
type Variables = { readonly session: Session }

const SESSION_SECONDS = 1_800

export type Shop = { readonly app: Hono<{ Variables: Variables }>; close(): Promise<void> }

export async function openShop(instance: string, client: Client): Promise<Shop> {
  const sessions = client.with({ codec: codecs.json<Session>(), prefix: 'shop/session/' })
  const orders = client.with({ codec: codecs.json<{ by: string; item: string }>(), prefix: 'shop/order/' })
  const sent = client.with({ codec: codecs.text, prefix: 'shop/sent/' })
  const mails = client.queue('shop/mails', codecs.json<Mail>())
  const requests = client.rateLimiter('shop/requests', { limit: 100, windowMs: 10_000 })
  const settings = client.with({ codec: codecs.json<Settings>(), prefix: 'shop/settings/' }).follow('texts')
  await settings.ready

  const app = new Hono<{ Variables: Variables }>()

  app.post('/login/:user', async (context) => {
    const id = crypto.randomUUID()
    await sessions.put(id, { user: context.req.param('user') }, { ttlSeconds: SESSION_SECONDS })
    return context.text(id)
  })

  app.use('/shop/*', async (context, next) => {
    const id = context.req.header('authorization') ?? ''
    const [session, { allowed, retryAfterMs }] = await Promise.all([sessions.get(id || 'none'), requests.take(id)])
    if (!allowed)
      return context.text('too many requests', 429, { 'retry-after': String(Math.ceil(retryAfterMs / 1_000)) })
    if (session === undefined) return context.text('please log in', 401)
    // `touch` is free while the session has most of its TTL left.
    await sessions.touch(id, SESSION_SECONDS)
    context.set('session', session.value)
    return next()
  })

  app.get('/shop/', (context) => {
    const { greeting = 'Hello' } = settings.current ?? {}
    return context.text(`${greeting}, ${context.get('session').user}`)
  })

  app.put('/shop/orders/:id', async (context) => {
    const id = context.req.param('id')
    const { user } = context.get('session')
    // The order and its mail job are stored atomically, and only once even if the customer retries.
    const { succeeded } = await client
      .txn()
      .if(orders.when(id).missing())
      .do(
        orders.op.put(id, { by: user, item: await context.req.text() }),
        mails.op.push({ to: user, about: id }, { attempts: 20 }),
      )
      .commit()
    return context.text(succeeded ? 'ordered' : 'ordered before')
  })

  // The returned write commits atomically with the job's completion, so a mail is recorded once even if two instances
  // ran the job.
  const worker: Worker = mails.work(
    async (job) => sent.op.put(`${job.value.about}/${job.token}`, `${instance} to ${job.value.to}`),
    { concurrency: 5, ttlSeconds: 5 },
  )
  await mails.schedules.set('report', '0 6 * * *', { to: 'the owner', about: 'report' })

  return {
    app,
    async close() {
      settings.close()
      await worker.stop()
      client.close()
    },
  }
}

/** Runs three instances in one process, as if each were on its own machine. */
async function main(): Promise<void> {
  const admin = Skein.connect({ endpoints })
  await admin.deleteRange({ prefix: 'shop/' })
  await admin.put('shop/settings/texts', JSON.stringify({ greeting: 'Welcome' }))
  const shops = await Promise.all(['a', 'b', 'c'].map(async (name) => openShop(name, Skein.connect({ endpoints }))))
  const ask = async (i: number, method: string, path: string, authorization = ''): Promise<string> => {
    const shop = shops[i % shops.length]
    const body = method === 'PUT' ? { body: 'tea' } : {}
    return (await shop?.app.request(path, { method, headers: { authorization }, ...body }))?.text() ?? ''
  }
  const session = await ask(0, 'POST', '/login/ann')
  console.log(await ask(1, 'GET', '/shop/', session))
  console.log(await ask(2, 'GET', '/shop/', 'nobody'))
  for (let i = 0; i < 6; i++) console.log(await ask(i, 'PUT', `/shop/orders/${i >> 1}`, session))
  while ((await admin.range({ prefix: 'shop/sent/', countOnly: true })).count < 3) continue
  await Promise.all(shops.map(async (shop) => shop.close()))
  for await (const { key } of admin.scan({ prefix: 'shop/sent/' })) {
    console.log(`confirmed ${new TextDecoder().decode(key).split('/')[2]}`)
  }
  admin.close()
}

if (process.argv[1]?.endsWith('fleet.js') === true) await main()
