export { Clock, Code, EtcdError, connect, json, number } from './index.js';
