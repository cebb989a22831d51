"""Usage: ec2.py ADDRESS PORT REGION

Serves the EC2 API with moto, for a VPC with three instances and two route tables.

The first line of output is a JSON object with the IDs of those objects. Each later line describes a successful request.
The server then waits for a line of input before it responds, and it serves one request at a time. The caller can
therefore power a machine off before any client learns that its instance has stopped.
"""
import json
import logging
import os
import sys
from urllib.parse import parse_qsl

os.environ["MOTO_EC2_LOAD_DEFAULT_AMIS"] = "false"

from moto.core import DEFAULT_ACCOUNT_ID
from moto.ec2.models import ec2_backends
from moto.moto_server.werkzeug_app import create_backend_app
from werkzeug.serving import make_server
from werkzeug.wrappers import Request, Response

address, port, region = sys.argv[1:]
logging.getLogger("werkzeug").setLevel(logging.ERROR)

ec2 = ec2_backends[DEFAULT_ACCOUNT_ID][region]
vpc = ec2.create_vpc("192.168.0.0/16")
instances = []
for number, zone in enumerate("abc", start=1):
    subnet = ec2.create_subnet(vpc.id, f"192.168.6{number}.0/24", availability_zone=region + zone)
    instances += ec2.run_instances(
        "ami-00000000", 1, None, [], region_name=region, instance_type="t3.small", is_instance_type_default=False,
        subnet_id=subnet.id, private_ip=f"192.168.6{number}.1{number}",
    ).instances
tables = [ec2.create_route_table(vpc.id) for _ in range(2)]
moto = create_backend_app("ec2")


@Request.application
def serve(request):
    body = request.get_data()
    response = moto.test_client().open(request.path, method=request.method, headers=dict(request.headers), data=body)
    if response.status_code == 200:
        print(json.dumps({"client": request.remote_addr, "params": dict(parse_qsl(body.decode()))}), flush=True)
        sys.stdin.readline()
    return Response(response.get_data(), response.status_code, content_type=response.content_type)


server = make_server(address, int(port), serve)
print(json.dumps({
    "instances": [i.id for i in instances],
    "interfaces": [i.nics[0].id for i in instances],
    "tables": [t.id for t in tables],
}), flush=True)
server.serve_forever()
