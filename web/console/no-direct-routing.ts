/** Bundle stub: a page already has every server as an endpoint, or is meant to use a single one. */
export const createDirectRouting = (): undefined => undefined
