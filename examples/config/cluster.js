// The Worker of the cluster, and the class of its Durable Objects.

export { default, Member } from 'kvorum/cloudflare/cluster';
